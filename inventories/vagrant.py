"""pyinfra inventory of the machines that `vagrant up` has created. `pyinfra inventories/vagrant.py deploy.py` deploys
the cluster again.

The Vagrantfile defines the machines (from `lab.yaml` and LAB_*), and Vagrant reports how to reach them. pyinfra
evaluates this file more than once, so it must not have side effects.
"""

from k8sfromscratch.lab.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import LabError

try:
    _provider = VagrantProvider(load_spec(), ClusterHome.of_lab())
    masters, workers = _provider.list_hosts("master"), _provider.list_hosts("worker")
except LabError as _error:
    raise SystemExit(str(_error)) from None
