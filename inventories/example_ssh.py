"""pyinfra inventory of your own machines: `KFS_MACHINES=machines.yaml pyinfra inventories/example_ssh.py deploy.py`.

docs/howto/clusters/machines.md describes the file and the requirements of the machines. All data for the roles comes
from this file.
"""

from k8sfromscratch.provisioning.cluster.own_machines import load_machines
from k8sfromscratch.provisioning.errors import SpecError

try:
    _own = load_machines()
except SpecError as _error:
    raise SystemExit(str(_error)) from None

masters = _own.hosts(_own.masters)
workers = _own.hosts(_own.workers)
