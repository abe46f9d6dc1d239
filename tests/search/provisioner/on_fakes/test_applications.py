"""Each command is killed after each of its steps. The operator acts, and then a command that succeeds means that all
replicas serve. The fake machines check the rows and the last replica after each call.
"""

from collections.abc import Callable
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.fake_machines.interruptions import kill
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.applications import COMMANDS, Command, site

__all__ = ["site"]


def wait(site: Site) -> None:
    """The next command begins after a pause."""


def repair_by_hand(site: Site) -> None:
    for name, node in site.store.nodes.items():
        node.cordoned_by = ""
        if KUBELET in site[name].units:
            site[name].start(KUBELET)


def deploy_without_removals(site: Site) -> None:
    site.apply()


def reboot_another_node(site: Site) -> None:
    name = "worker-2" if "worker-2" in site.listed else "worker-3"
    try:
        site.run(partial(tasks.reboot, name))
    except StepFailed as error:
        assert "kfs cluster" in str(error)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("act", [wait, repair_by_hand, deploy_without_removals, reboot_another_node])
@pytest.mark.parametrize("prepare", COMMANDS)
def test_a_killed_command_loses_no_row_and_no_last_replica(
    site: Site, prepare: Callable[[Site], Command], act: Callable[[Site], None]
) -> None:
    command = prepare(site)
    for cause in kill(site, command):
        try:
            act(site)
            try:
                command()
            except StepFailed as error:
                assert "run `kfs cluster apply`" in str(error)
                site.apply()
            site.require_applications()
        except (AssertionError, StepFailed) as error:
            raise AssertionError(f"{cause}: {error}"[:3000]) from error
