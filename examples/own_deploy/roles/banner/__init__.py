"""A role of our own. The folder `roles` is ours, too: the project's roles are in the package `k8sfromscratch.roles`."""

from io import StringIO

from pyinfra import host
from pyinfra.api import deploy
from pyinfra.operations import files


@deploy("Banner", data_defaults={"contact": "the platform team", "banner_file": "/etc/motd"})
def banner() -> None:
    """Greets users who log in with the node's name. The project's roles have set `node_name` and `cluster_name`."""
    text = f"Node {host.data.node_name} of the cluster {host.data.cluster_name}. Ask {host.data.contact}.\n"
    files.put(name="Message of the day", src=StringIO(text), dest=host.data.banner_file, mode="644")
