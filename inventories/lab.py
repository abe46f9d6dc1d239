"""pyinfra inventory of the local lab: `pyinfra inventories/lab.py deploy.py`.

`lab.yaml` in this folder and LAB_* configure the machines and the cluster.
"""

from k8sfromscratch.lab.providers.table import open_lab
from k8sfromscratch.provisioning.cluster.inventory import load_groups

masters, workers = load_groups(open_lab)
