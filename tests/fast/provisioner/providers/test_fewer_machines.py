"""A lab with other machines than before. They are deleted only after a deployment has removed them from the cluster."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import NEW_MACHINES, StateDirectory
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.provisioning.runner.run import Outcome

SURPLUS = ["master-2", "master-3", "worker-2"]


@pytest.mark.parametrize(
    ("prune", "status", "has_limit", "deleted", "pending"),
    [
        (True, 0, False, SURPLUS, []),
        (False, 0, False, [], SURPLUS),
        (True, 1, False, [], []),
        (True, 0, True, [], []),
    ],
    ids=["confirmed", "not confirmed", "the deployment fails", "with --limit"],
)
def test_surplus_machines(
    state_directory: StateDirectory, prune: bool, status: int, has_limit: bool, deleted: list[str], pending: list[str]
) -> None:
    LabRecord(made_with={"masters": "3"}).save(state_directory)
    removed: list[str] = []
    provider = SimpleNamespace(
        spec=ClusterSpec(workers=1),
        names=lambda: dict.fromkeys(("master-1", "worker-1", *SURPLUS), True),
        check_changes=lambda: None,
        list_warnings=list,
        plan_ports=list,
        state_directory=state_directory,
        variables={},
        has_state=lambda: True,
        remove=removed.append,
    )
    pyinfra = SimpleNamespace(run=lambda *_: Outcome(status), has_limit=has_limit, console=SimpleNamespace(print=print))
    outcome = LabCluster(ClusterFile(state_directory.applied_file), provider)._deploy(pyinfra, {"prune": prune})
    assert (removed, outcome.removals) == (deleted, [f"machine {name}" for name in pending])


@pytest.mark.parametrize(("has_limit", "launched"), [(False, ["worker-2"]), (True, [])])
def test_new_machines_boot_while_pyinfra_loads(
    state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch, has_limit: bool, launched: list[str]
) -> None:
    monkeypatch.setattr(build, "ensure", Mock())
    provider = Mock(state_directory=state_directory, variables={}, list_warnings=list, plan_ports=list)
    provider.spec, provider.names = ClusterSpec(), lambda: {"master-1": True, "worker-1": False}
    pyinfra = Mock(has_limit=has_limit, run=Mock(return_value=Outcome(0)))
    LabCluster(ClusterFile(state_directory.applied_file), provider)._deploy(pyinfra, {})
    _, data, prepare = pyinfra.run.call_args.args
    prepare()
    assert [call.args[0].name for call in provider.launch.call_args_list] == data[NEW_MACHINES] == launched
