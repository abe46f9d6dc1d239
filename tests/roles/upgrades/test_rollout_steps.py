"""Which machines an upgrade and its way back change, if machines fail or take no part.

The commands for the machines are recorded. tests/e2e/clusters/test_upgrade.py runs them.
"""

import shlex
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from pyinfra.api import Config, Inventory, State
from pyinfra.context import ctx_host, ctx_inventory, ctx_state

from k8sfromscratch import DATA_FORMAT, Cluster, __version__
from k8sfromscratch.core.lifecycle.rollout import ETCD, Release
from k8sfromscratch.roles import rollback, rollout
from k8sfromscratch.roles.addons import apply
from k8sfromscratch.roles.lib.files import render
from k8sfromscratch.roles.lib.installed_code import Installed
from k8sfromscratch.roles.lib.pending import forget_pending, get_pending
from k8sfromscratch.roles.lib.remote import Result, StepFailed
from k8sfromscratch.roles.rollout import machines
from tests.roles.shipping import shipping

MASTERS, WORKERS = ["master-1", "master-2", "master-3"], ["worker-1"]
OLD, NEW = (Release(__version__, DATA_FORMAT, f"d1 wheel-{number}") for number in (0, 1))


@pytest.fixture
def state() -> Iterator[State]:
    """pyinfra's state, in which all machines take part."""
    names = [*MASTERS, *WORKERS]
    hosts = [(name, {"node_name": name, "node_address": f"192.0.2.{number}"}) for number, name in enumerate(names, 1)]
    inventory = Inventory((hosts, {"os_release": "debian 12", "machine_architecture": "x86_64"}), masters=(MASTERS, {}))
    state = State(inventory, Config())
    for each in inventory:
        state.activate_host(each)
    with ctx_state.use(state), ctx_inventory.use(inventory):
        forget_pending()
        yield state
        forget_pending()


@pytest.fixture
def commands(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """The machine and the command of each change."""
    sent: list[tuple[str, str]] = []

    def record(machine: Any, command: str, **_: Any) -> list[Any]:
        sent.append((machine.name, command))
        return []

    for module, name in ((machines, "change_release"), (rollout, "change_release"), (rollout, "run_on")):
        monkeypatch.setattr(module, name, record)
    return sent


def exclude(state: State, name: str) -> None:
    for hosts in (state.active_hosts, state.activated_hosts):
        hosts.remove(state.inventory.get_host(name))


@pytest.mark.parametrize("name", ["master-1", "worker-1"])
def test_an_upgrade_stops_if_a_machine_has_failed(state: State, commands: list[tuple[str, str]], name: str) -> None:
    for each in state.inventory:
        get_pending(each.name).has_code = True
    state.fail_hosts({state.inventory.get_host(name)})
    with pytest.raises(StepFailed, match=f"before any restart, because it has failed on {name}"):
        machines.roll_forward()
    assert commands == []


def test_an_upgrade_continues_without_an_excluded_machine(state: State, commands: list[tuple[str, str]]) -> None:
    exclude(state, "worker-1")
    get_pending("master-1").has_code = True
    machines.roll_forward()
    assert commands == [("master-1", "switch")]


def test_masters_that_have_left_the_inventory_count_for_the_quorum(
    state: State, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The recorded members have other addresses than the inventory's masters."""
    status = (Path(__file__).parents[1] / "recorded" / "installation-three-master-1.txt").read_text()
    monkeypatch.setattr(machines, "read_members", lambda *_: dict.fromkeys(MASTERS, True))
    monkeypatch.setattr(machines, "run_on", lambda *_, **__: Result(True, status, ""))
    machines._require_quorum(state.inventory.get_host("master-1"), [ETCD])
    status = status.replace(" healthy", "")
    with pytest.raises(StepFailed, match=r"would lose its quorum .* not healthy on 192\.0\.2\.13, "):
        machines._require_quorum(state.inventory.get_host("master-1"), [ETCD])


def test_a_dead_member_counts_if_the_inventory_has_one_master(state: State, monkeypatch: pytest.MonkeyPatch) -> None:
    first = machines.masters()[:1]
    monkeypatch.setattr(machines, "masters", lambda: first)
    monkeypatch.setattr(machines, "read_members", lambda *_: {"master-1": True})
    monkeypatch.setattr(machines, "_read_former_voters", lambda _: {"192.0.2.2": True, "192.0.2.3": False})
    with pytest.raises(StepFailed, match="would lose its quorum"):
        machines._require_quorum(state.inventory.get_host("master-1"), [ETCD])


def test_going_back_names_the_steps_that_remain(
    state: State, commands: list[tuple[str, str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machines, "read_release", lambda _: Installed(OLD))
    assert "runs as before" in rollout._go_back("master-1")
    get_pending("master-1").lasting_steps.append("master-3: delete etcd member")
    said = rollout._go_back("master-1")
    assert "runs as before" not in said and "remain done: master-3: delete etcd member" in said


def test_a_rollback_takes_back_the_files_of_machines_that_have_not_restarted(
    state: State, commands: list[tuple[str, str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    switched = Installed(NEW, earlier=OLD, unfinished=())
    monkeypatch.setattr(machines, "read_release", lambda each: switched if each.name == "master-1" else Installed(OLD))
    rollback._go_back()
    for name in (*MASTERS, *WORKERS):
        assert [each for machine, each in commands if machine == name and " " not in each] == ["undo", "commit"]


def test_only_the_first_master_restores_the_addons(state: State, commands: list[tuple[str, str]]) -> None:
    rollout.restore_addons()
    assert [(name, "--remove-policies" in each) for name, each in commands] == [("master-1", False), ("master-1", True)]
    exclude(state, "master-1")
    rollout.restore_addons()
    assert len(commands) == 2


@pytest.mark.parametrize(
    ("code", "image", "is_partial"), [(OLD, "addons:0", True), (NEW, "addons:0", True), (NEW, "addons:1", False)]
)
def test_the_addons_wait_for_all_machines(
    state: State, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, code: Release, image: str, is_partial: bool
) -> None:
    def get_fact(_fact: type, check: str) -> bool:
        *_, text, pattern = shlex.split(check)
        return any(text in file.read_text() for file in tmp_path.glob(Path(pattern).name))

    (tmp_path / "agent.yaml").write_text(render("manifests/agent.yaml.j2", image=image, python="python"))
    monkeypatch.setattr(rollout, "note", lambda _: None)
    monkeypatch.setattr("k8sfromscratch.provisioning.artifacts.mirror.search_mirror", str)
    data = state.inventory.get_host("master-1").data
    data.installed_code = Installed(code)
    with ctx_host.use(SimpleNamespace(data=data, get_fact=get_fact)), shipping(image="addons:1"):
        assert not rollout.is_partial_upgrade()
        exclude(state, "worker-1")
        assert rollout.is_partial_upgrade() == is_partial


def test_going_back_deletes_only_the_policies_of_the_later_addons(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def list_policies(name: str) -> list[apply.Object]:
        manifests = apply.read_manifests(render(f"manifests/{name}.yaml.j2", image="addons"))
        return [each for each in manifests if each["kind"] in apply.POLICIES]

    (tmp_path / "ingress.yaml").write_text(render("manifests/ingress.yaml.j2", image="addons"))
    kept, later = list_policies("ingress"), list_policies("local-path")[-2:]
    copied = {apply.ANNOTATION: "0123", apply.LAST_APPLIED: "{}"}
    users = [kept[0] | {"metadata": each} for each in ({"name": "own"}, {"name": "copied", "annotations": copied})]
    with Cluster(nodes=0) as cluster:
        api = apply.Api(Path(cluster.kubeconfig))
        assert len(list(apply.converge(api, [*kept, *later], is_dry=False))) == 6
        for policy in users:
            api.request("POST", str(api.collection(policy)), policy)
        monkeypatch.setattr(apply, "KUBECONFIG", Path(cluster.kubeconfig))
        apply.main(["--remove-policies", str(tmp_path)])
        assert [each for each in (*kept, *later, *users) if api.get(each) is None] == later
