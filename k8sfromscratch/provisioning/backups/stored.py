"""Lists and fetches scheduled backups. A bucket is read from this host, so it works after all masters are lost."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.components.backup.archive import create_file
from k8sfromscratch.components.backup.stores import Bucket, parse_credentials
from k8sfromscratch.core.lifecycle.backups import sort_backups
from k8sfromscratch.provisioning.backups.opening import converting_errors
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.sections.storage import open_credentials

LATEST = "latest"


@dataclass(frozen=True)
class Stored:
    size_bytes: int
    copy_to: Callable[[IO[bytes]], None]


def list_bucket(setting: Mapping[str, Any]) -> dict[str, Stored]:
    """Returns the files in the destination of the setting `backups`, by name. Raises ProvisioningError."""
    access = dict(setting["s3"])
    file = access.pop("credentials_file", None)
    credentials = parse_credentials(open_credentials(file), file) if file else {}
    with converting_errors():
        bucket = Bucket(setting["destination"], credentials=credentials, **access)
        return {name: Stored(size, partial(bucket.get, name)) for name, size in bucket.list_sizes().items()}


def report_stored(found: Mapping[str, Stored], cluster: str, fetch: str, directory: Path) -> list[str]:
    """Returns a line for each backup of the cluster. With `fetch`, a name or `LATEST`, copies that backup into the
    directory and returns its path. Raises ProvisioningError.
    """
    names = sort_backups(found, cluster)
    if not fetch:
        return [f"{name}  {found[name].size_bytes / 2**20:.1f} MiB" for name in names] or ["No backups are stored yet."]
    name = names[-1] if fetch == LATEST and names else fetch
    if name not in names:
        raise ProvisioningError(
            f"the destination has no backup {fetch!r} of the cluster {cluster}: see `kfs cluster backup list`",
            code=Code.BACKUP_NOT_FOUND,
        )
    with converting_errors(), create_file(directory / name) as output:
        found[name].copy_to(output)
    return [str(directory / name)]
