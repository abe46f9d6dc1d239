"""pyinfra inventory of your own machines: `KFS_MACHINES=machines.yaml pyinfra inventories/example_ssh.py deploy.py`.

docs/howto/clusters/machines.md describes the file and the requirements of the machines. All data for the roles comes
from this file.
"""

from k8sfromscratch.provisioning.cluster.inventory import load_groups
from k8sfromscratch.provisioning.cluster.own_machines import load_machines

masters, workers = load_groups(load_machines)
