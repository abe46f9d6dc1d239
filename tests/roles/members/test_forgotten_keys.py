"""The keys of a machine that has left: the plan names them, and the masters' copies follow in the same run."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest
from pyinfra.context import ctx_host, ctx_inventory, ctx_state

from k8sfromscratch.components.pki.app import ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.lifecycle.keys import parse_key_set
from k8sfromscratch.core.lifecycle.topology import Action, Step
from k8sfromscratch.provisioning.keys import record_changes
from k8sfromscratch.roles import members
from k8sfromscratch.roles.pki import copies
from k8sfromscratch.roles.preflight import known_machines

SPEC = {
    "authorities": [{"name": "ca", "common_name": "ca"}],
    "certificates": [{"name": "kubelet-gone", "authority": "ca", "common_name": "gone", "usages": ["client"]}],
}


class Inventory(list):
    def get_group(self, name: str) -> list:
        return self


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Path]:
    """The pki directory in a run with one master."""
    pki = tmp_path / "pki"
    ensure(pki, PkiSpec.model_validate_json(json.dumps(SPEC)), datetime.now(UTC))
    record_changes(pki)
    data = {"node_name": "master-1", "node_address": "192.0.2.11", "admin_kubeconfig": str(tmp_path / "admin")}
    master = SimpleNamespace(name="master-1", data=SimpleNamespace(**data, pki_directory=str(pki)))
    state = SimpleNamespace(active_hosts=[master])
    with ctx_host.use(master), ctx_inventory.use(Inventory([master])), ctx_state.use(state):
        yield pki


def test_the_plan_names_the_files_that_change(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    announced = set()
    for module in (members, known_machines):
        monkeypatch.setattr(module, "announce", lambda *words, machine: announced.add((machine, *words[:2])))
    next(members.changes._inner([Step(Action.FORGET, "gone", "192.0.2.21")], lambda: None, False))
    assert announced == {
        ("gone", "forget", "machine"),
        ("this host", "delete", str(directory / "kubelet-gone.crt")),
        ("this host", "delete", str(directory / "kubelet-gone.key")),
        ("master-1", "update", copies.COPY),
    }


def test_the_next_run_has_no_other_keys_than_the_masters(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    written = []
    monkeypatch.setattr(copies, "run_on", lambda master, command, *, stdin, timeout_s: written.append(stdin))
    known_machines.forget_machine("gone", "192.0.2.21")
    assert written == [copies.build_copy(record_changes(directory)).content]
    assert "kubelet-gone.key" not in parse_key_set(written[0]).files
