"""Deploy that lists the scheduled backups in the masters' directories, and copies one to the control host.

pyinfra INVENTORY k8sfromscratch.roles.backup.stored.stored [fetch=latest directory=.]
"""

import shlex
from functools import partial
from pathlib import Path

from pyinfra.api import DeployError, Host
from pyinfra.context import host

from k8sfromscratch.provisioning.backup.stored import Stored, list_bucket, report_stored
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import get_setting, node_of
from k8sfromscratch.roles.lib.remote import run_on, run_on_all
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.tasks import DEFAULTS
from k8sfromscratch.roles.scheduled_backups import SERVICE


@role("Stored backups", data_defaults=DEFAULTS)
def stored(fetch: str = "", directory: str = ".") -> None:
    """Lists the backups. With `fetch`, the name of a backup or `latest`, copies it into `directory` instead."""
    if not get_setting("backups"):
        raise DeployError("the cluster has no scheduled backups: add the setting `backups`")
    tasks.run_task("Read the destination", partial(_report, fetch, Path(directory).expanduser().absolute()))


def _report(fetch: str, directory: Path) -> None:
    setting, connected = get_setting("backups"), tasks.list_connected("masters")
    if setting["destination"].startswith("s3://"):
        found = list_bucket(setting)
    else:
        listed = run_on_all(partial(_list_directory, path=setting["destination"]), connected)
        found = {name: each for files in listed.values() for name, each in files.items()}
    for line in report_stored(found, host.data.cluster_name, fetch, directory):
        notify(line)
    for master in connected:
        if run_on(master, f"systemctl --quiet is-failed {SERVICE}", check=False).succeeded:
            notify(f"The last backup of {node_of(master).name} failed: see `journalctl -u {SERVICE}` there.")


def _list_directory(master: Host, path: str) -> dict[str, Stored]:
    command = (
        f"if [ -d {shlex.quote(path)} ]; then find {shlex.quote(path)}/ -maxdepth 1 -type f -printf '%s %f\\n'; fi"
    )
    pairs = (line.partition(" ") for line in run_on(master, command).stdout.splitlines())
    return {name: Stored(int(size), partial(tasks.download, master, f"{path}/{name}")) for size, _, name in pairs}
