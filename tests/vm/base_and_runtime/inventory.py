"""Inventory with the machine that the test has started: its address, and a user with sudo."""

import os

from k8sfromscratch.provisioning.connections.login_limits import build_timeouts
from k8sfromscratch.provisioning.providers.base import Provider

masters = [
    (
        "127.0.0.1",
        {
            "ssh_port": int(os.environ["VM_SSH_PORT"]),
            "ssh_user": os.environ["VM_SSH_USER"],
            "ssh_key": os.environ["VM_SSH_KEY"],
            "ssh_known_hosts_file": os.environ["VM_KNOWN_HOSTS"],
            "ssh_strict_host_key_checking": "accept-new",
            "ssh_paramiko_connect_kwargs": build_timeouts(Provider.default_timeout_factor),
            "_sudo": True,
            "node_name": "machine",
            "node_address": "10.0.2.15",  # of every guest in QEMU's user network
        },
    )
]
