"""The lab's file as an inventory of pyinfra, for `inventories/lab.py` and `inventories/vagrant.py`."""

import os
from dataclasses import dataclass

from k8sfromscratch.provisioning.cluster.inventory import Group
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import LAB_DATA
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.pools import Role
from k8sfromscratch.provisioning.providers.spec import parse_spec
from k8sfromscratch.provisioning.providers.table import provider_for


@dataclass(frozen=True)
class LabInventory:
    file: ClusterFile
    provider: Provider

    def list_hosts(self, role: Role) -> Group:
        """Adds the file to the provider's hosts, so that the deployment saves it as `kfs cluster apply` does."""
        path = str(self.file.save_for_programs())
        data = {"cluster_file": path, LAB_DATA: str(self.provider.state_directory.path)}
        return [(name, host_data | data) for name, host_data in self.provider.list_hosts(role)]


def open_lab(environ: loader.Environment = os.environ) -> LabInventory:
    """Returns the lab that the environment selects. Raises SpecError if `kfs cluster apply` would ask a question."""
    file = loader.load_file(environ=environ)
    spec = parse_spec(file)
    state_directory = loader.find_state_directory(file, environ)
    if other := loader.find_other_file(file, state_directory, environ):
        raise SpecError(
            f"the lab in {state_directory.path} was last applied from another file, {other}. To change it so that it matches"
            f" {file.path}, run: kfs cluster apply -f {file.path}",
            code=Code.OTHER_FILE,
        )
    return LabInventory(loader.resolve_overrides(file, spec), provider_for(spec, state_directory))
