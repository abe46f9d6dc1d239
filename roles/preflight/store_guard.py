"""Refuses a deployment that only a restore may continue. It runs before the preflight, on the masters."""

from pyinfra.api import DeployError
from pyinfra.context import host

from k8sfromscratch.roles.lib.cluster import get_setting, is_rehearsal, node_of
from k8sfromscratch.roles.lib.remote import run_on
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.tasks import DATA, DEFAULTS, EXTERNAL_ETCD, UNFINISHED


@role("Preflight", data_defaults=DEFAULTS)
def guard_store() -> None:
    """A machine that cannot be read is left to the preflight, which explains the reason."""
    if "masters" not in host.groups or is_rehearsal():
        return
    found = run_on(host, f"ls -d {UNFINISHED} {EXTERNAL_ETCD} {DATA}/db 2>/dev/null", check=False).stdout.split()
    start = f"preflight: the deployment stops before any change: {node_of(host).name}:"
    if UNFINISHED in found:
        raise DeployError(f"{start} a restore was interrupted: run `kfs cluster restore` again")
    if found == [EXTERNAL_ETCD] and not get_setting("external_etcd"):
        raise DeployError(
            f"{start} the cluster's data are in an external etcd, and ours would be empty. Put `external_etcd` back. To"
            " move the data, then run `kfs cluster backup create --final`, remove it, and run `kfs cluster restore`"
        )
