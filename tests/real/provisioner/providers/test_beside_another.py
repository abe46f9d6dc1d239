"""A lab with the same name in another checkout is not changed: its machines continue to run."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.linux.cgroups import list_hierarchies
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.nspawn import cgroups
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_a_running_machine_of_the_same_name_is_an_error(
    state_directory: StateDirectory, needs: Callable[..., None]
) -> None:
    needs("ip", root=True)
    LabRecord().save(state_directory)
    spec = ClusterSpec(name="foreign")
    joins: list[Path] = cgroups.create("foreign-master-1")
    other = subprocess.Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE)
    try:
        joins[0].write_text(str(other.pid))
        with pytest.raises(ProvisioningError, match="another lab named 'foreign' runs on this host"):
            provider_for(spec, state_directory).prepare()
        assert other.poll() is None, "it was left alone"
    finally:
        other.communicate()
        cgroups.remove("foreign-master-1")
    assert not any((hierarchy / "foreign-master-1").exists() for hierarchy in list_hierarchies())
