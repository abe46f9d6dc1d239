"""The contract of `Remote` on the lab's machines. `make test` runs the same tests on the fake machines."""

import pytest

from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand
from tests.e2e.lab.conftest import Lab
from tests.support.fake_machines.contract import Machines, RemoteContract


@pytest.fixture(scope="module")
def machines(lab: Lab) -> Machines:
    def connect(name: str) -> Remote:
        return Remote(Shell(name, SshCommand(name, lab.provider.access(lab.spec.machine(name)).argv), lab.patience))

    if not lab.workers:
        pytest.skip("the lab has no worker")
    master, worker = lab.masters[0], lab.workers[0]
    return Machines(connect(master), master, str(lab.spec.machine(master).address), connect(worker), worker)


class TestRealMachines(RemoteContract):
    pass
