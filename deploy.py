"""Installs or updates the cluster: `pyinfra INVENTORY deploy.py`. `roles/cluster.py` lists the roles in their order."""

from k8sfromscratch.roles.cluster import cluster

cluster()
