"""A new machine proves that it starts containers."""

from copy import deepcopy

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.checks.error_codes import naming
from tests.support.provisioner.on_fakes.fixtures import install


def test_a_machine_that_starts_no_container_does_not_join_and_keeps_nothing(empty):
    site = install(empty, ("master-1", "worker-1"))
    site.list_machines("master-1", "worker-1", "worker-2")
    site["worker-2"].container_problem = "failed to mount: invalid argument"
    before = deepcopy(site["worker-2"])
    with pytest.raises(StepFailed, match=naming(Code.CONTAINER_TRIAL_FAILED, "/var/lib/containerd", "failed to mount")):
        site.apply()
    assert site["worker-2"] == before
