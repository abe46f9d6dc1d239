"""pyinfra inventory of the lab in the file KFS_LAB_FILE. The hosts have all data that the roles read."""

from k8sfromscratch.lab.providers.table import provider_for
from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import LabError

try:
    _provider = provider_for(load_spec(), ClusterHome.of_lab())
    masters, workers = _provider.list_hosts("master"), _provider.list_hosts("worker")
except LabError as _error:
    raise SystemExit(str(_error)) from None
