"""Installs the cluster with the project's roles, and adds a role of our own: `pyinfra inventory.py deploy.py`."""

from roles.banner import banner

from k8sfromscratch.deploy import cluster

cluster()
banner()
