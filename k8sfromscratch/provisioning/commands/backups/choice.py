"""Chooses among the scheduled backups, for a restore that names no file."""

import json
from collections.abc import Generator
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.core.lifecycle.backups import read_time_s, sort_backups
from k8sfromscratch.provisioning.backups.stored import list_bucket, report_stored
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.backups.backup import STORED, require_backups
from k8sfromscratch.provisioning.errors import ProvisioningError

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster


def fetch_backups(cluster: "ManagedCluster", latest: datetime | None) -> Generator[Path, None, None]:
    """Yields the backups up to this time, the newest first. Each file exists until the next one is requested.

    Raises ProvisioningError if no backup fits.
    """
    setting = require_backups(cluster)
    found = list_bucket(setting.model_dump()) if setting.is_bucket else None
    names = sort_backups(found, cluster.name) if found is not None else _list_on_machines(cluster)
    usable = [name for name in names if latest is None or (read_time_s(name) or 0) <= latest.timestamp()]
    if not usable:
        before = f" from before {latest.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC" if latest else ""
        raise ProvisioningError(
            f"the destination has no backup of the cluster {cluster.name}{before}: see `kfs cluster backup list`",
            code=Code.BACKUP_NOT_FOUND,
        )
    for name in reversed(usable):
        with temporary_folder() as folder:
            if found is not None:
                report_stored(found, cluster.name, name, folder)
            else:
                _run(cluster, fetch=name, directory=folder, names_file=folder / "names")
            yield folder / name


def _list_on_machines(cluster: "ManagedCluster") -> list[str]:
    with temporary_folder() as folder:
        _run(cluster, names_file=folder / "names")
        return list(json.loads((folder / "names").read_text()))


def _run(cluster: "ManagedCluster", **arguments: object) -> None:
    cluster.require_machines()
    if cluster.run_on_running(STORED, **arguments) != 0:
        raise ProvisioningError("the scheduled backups cannot be read", code=Code.BACKUP_NOT_FOUND)
