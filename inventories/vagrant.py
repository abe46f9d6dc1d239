"""pyinfra inventory of the machines that `vagrant up` has created. `pyinfra inventories/vagrant.py deploy.py` deploys
the cluster again.

The Vagrantfile defines the machines (from `lab.yaml` and LAB_*), and Vagrant reports how to reach them. pyinfra
evaluates this file more than once, so it must not have side effects.
"""

from typing import Any

from k8sfromscratch.lab.providers.vagrant import machines as vagrant
from k8sfromscratch.lab.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.errors import LabError

try:
    _spec = load_spec()
    _running = vagrant.list_running_machines()
except LabError as _error:
    raise SystemExit(str(_error)) from None
if not _running:
    raise SystemExit("Vagrant has no running machine: run `vagrant up` first")


def _host(machine: vagrant.VagrantMachine) -> tuple[str, dict[str, Any]]:
    data = {
        # The group data is that of the provider in the configuration, which may be another one.
        **VagrantProvider(_spec).build_host_data(),
        "ssh_hostname": machine.address,
        "ssh_port": machine.port,
        "ssh_user": machine.user,
        "ssh_key": str(machine.key),
        "ssh_known_hosts_file": str(machine.known_hosts),
        "ssh_strict_host_key_checking": "accept-new",
        "ssh_look_for_keys": False,
        "node_name": machine.name,
        "node_address": str(_spec.machine(machine.name).address),
        "_sudo": True,
    }
    # This connector detects machines that end during the deployment, and explains why a machine cannot be reached.
    return f"@own/{machine.name}", data


masters = [_host(machine) for machine in _running if _spec.machine(machine.name).role == "master"]
workers = [_host(machine) for machine in _running if _spec.machine(machine.name).role == "worker"]
