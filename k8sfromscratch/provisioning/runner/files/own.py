"""pyinfra inventory of the machines in the file KFS_MACHINES, for `kfs cluster`."""

from k8sfromscratch.provisioning.cluster.own_machines import load_machines
from k8sfromscratch.provisioning.errors import LabError

try:
    _own = load_machines()
    _own = _own.model_copy(update={"directory": str(_own.find_directory(prefers_checkout=False))})
    masters, workers = _own.hosts(_own.masters), _own.hosts(_own.workers)
except LabError as _error:
    raise SystemExit(str(_error)) from None
