"""Changes of the masters while services start or end during the run."""

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import THREE, require_data
from tests.support.provisioner.on_fakes.members import MEMBER_STEPS, move, rename


def test_the_first_member_has_its_data_before_the_next_step(empty: Site) -> None:
    empty.list_machines(*THREE[:3])
    empty.apply()
    assert empty.list_calls(*MEMBER_STEPS)[:2] == ["master-1 start_member", "master-1 wait_for_member"]


def test_a_removal_waits_for_a_member_that_is_starting(three: Site) -> None:
    three.list_machines("master-1", "master-2", "worker-1")
    three.apply(prune=True, after={"worker-1 commit": lambda: three["master-2"].start(ETCD)})
    require_data(three)


def test_a_voter_keeps_its_data_if_the_quorum_ends_before_its_removal(three: Site) -> None:
    three.list_machines("master-1", "master-2", "worker-1")
    with pytest.raises(StepFailed, match=naming(Code.NO_QUORUM)):
        three.apply(
            prune=True, after={"master-3 stop_services": lambda: [three[each].stop(ETCD) for each in THREE[:2]]}
        )
    assert three["master-3"].data is not None and three.list_calls("reset") == []


def test_only_a_healthy_member_changes_the_members(three: Site) -> None:
    three.list_machines(*THREE, "master-4", "master-5")
    three.apply()
    for name in THREE[:2]:
        three.reinstall(name)
    three.apply()
    require_data(three)


def test_a_member_that_moves_during_an_upgrade_gets_the_new_code(three: Site) -> None:
    move(three, "master-2", "192.0.2.50")
    three.release = NEXT_RELEASE
    three.apply()
    require_data(three)


def test_a_new_machine_at_the_address_of_a_former_one_is_not_reset(site: Site) -> None:
    site.reinstall("worker-1")
    rename(site)
    site.apply(prune=True)
    assert site.list_calls("reset") == []
    require_data(site)
