"""A lab with fewer workers than before. After the deployment, the surplus nodes are drained, and their machines and
nodes removed.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.lab import lifecycle, removal
from k8sfromscratch.lab.deployment.run import Outcome
from k8sfromscratch.lab.record import LabRecord, MachineRecord
from k8sfromscratch.lab.spec import ClusterSpec
from k8sfromscratch.provisioning.errors import CommandFailed, LabError

DRAIN = "--ignore-daemonsets --delete-emptydir-data --force --timeout=300s"


class Machines:
    """A provider and its cluster. It records all actions in order."""

    def __init__(self, record: LabRecord, directory: Path) -> None:
        self.record, self.kubeconfig = record, directory / "admin.kubeconfig"
        self.spec = ClusterSpec()
        self.did: list[str] = []
        self.stopped: set[str] = set()
        self.not_ready: set[str] = set()
        self.fails = ""
        """kubectl command that fails."""

    def needs_image_build(self) -> bool:
        return False

    def names(self) -> dict[str, bool]:
        return {name: name not in self.stopped for name in self.record.machines}

    def remove(self, name: str) -> None:
        del self.record.machines[name]
        self.did.append(f"remove {name}")

    def run(self, argv: list[Any], **_more: Any) -> str:
        _program, _kubeconfig, verb, *words = map(str, argv)
        if verb == "get":
            nodes = [
                {
                    "metadata": {"name": name},
                    "status": {
                        "conditions": [{"type": "Ready", "status": "Unknown" if name in self.not_ready else "True"}]
                    },
                }
                for name in self.record.machines
            ]
            return json.dumps({"items": nodes})
        self.did.append(" ".join((verb, *words)))
        if verb == self.fails:
            raise CommandFailed(
                "kubectl ended with 1: Cannot evict pod as it would violate the pod's disruption budget."
            )
        return ""


@pytest.fixture
def lab(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Machines:
    record = LabRecord(
        machines={name: MachineRecord(root="") for name in ("master-1", "worker-1", "worker-2", "worker-3")}
    )
    machines = Machines(record, tmp_path)

    @contextmanager
    def locked(_class: type[LabRecord]) -> Iterator[LabRecord]:
        yield record

    monkeypatch.setattr(LabRecord, "load", classmethod(lambda cls: record.model_copy(deep=True)))
    monkeypatch.setattr(LabRecord, "locked", classmethod(locked))
    monkeypatch.setattr(lifecycle, "LAB_DIR", tmp_path)
    monkeypatch.setattr(removal, "run", machines.run)
    monkeypatch.setattr(removal, "attempt", machines.run)
    monkeypatch.setattr(removal, "kubectl", SimpleNamespace(ensure=lambda: "kubectl"))
    return machines


def up(lab: Machines, monkeypatch: pytest.MonkeyPatch, *, workers: int, deployed: int = 0) -> int:
    def deploy(*_words: Any) -> Outcome:
        lab.did.append("deploy")
        return Outcome(deployed)

    lab.spec = ClusterSpec(workers=workers)
    pyinfra = SimpleNamespace(run=deploy, has_limit=False, console=SimpleNamespace(print=print))
    return lifecycle.up(lab, pyinfra, [], {"prune": True}).status


def test_surplus_nodes_are_drained_together_before_their_machines_are_removed(
    lab: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert up(lab, monkeypatch, workers=1) == 0
    drain, forget = f"drain worker-2 worker-3 {DRAIN}", "delete node --ignore-not-found worker-2 worker-3"
    assert lab.did == ["deploy", drain, "remove worker-2", "remove worker-3", forget]
    lab.did.clear()
    assert up(lab, monkeypatch, workers=1) == 0
    assert lab.did == ["deploy"]


def test_a_stopped_or_silent_machine_is_removed_without_draining(
    lab: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.stopped, lab.not_ready = {"worker-2"}, {"worker-3"}
    assert up(lab, monkeypatch, workers=1) == 0
    assert lab.did[:3] == ["deploy", "remove worker-2", "remove worker-3"]


def test_a_node_that_cannot_be_drained_remains_and_gets_pods_again(
    lab: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.fails = "drain"
    with pytest.raises(LabError, match=r"(?s)worker-3 cannot be drained.*disruption budget.*restore LAB_WORKERS"):
        up(lab, monkeypatch, workers=2)
    assert lab.did == ["deploy", f"drain worker-3 {DRAIN}", "uncordon worker-3"]
    assert "worker-3" in lab.record.machines


def test_the_next_run_continues_a_failed_one(lab: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    assert up(lab, monkeypatch, workers=2, deployed=1) == 1
    assert lab.did == ["deploy"], "without a working control plane, pods could not be moved"
    lab.fails = "delete"
    with pytest.raises(CommandFailed):
        up(lab, monkeypatch, workers=2)
    lab.fails = ""
    assert up(lab, monkeypatch, workers=2) == 0
    assert lab.did[-2:] == ["deploy", "delete node --ignore-not-found worker-3"]


def test_a_worker_that_is_added_again_keeps_its_node(lab: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    lab.fails = "delete"
    with pytest.raises(CommandFailed):
        up(lab, monkeypatch, workers=2)
    lab.did.clear()
    assert up(lab, monkeypatch, workers=3) == 0
    assert lab.did == ["deploy"] and lab.record.left == []
