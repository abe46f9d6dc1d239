"""Role of the masters: scheduled backups, if the cluster has the setting `backups`.

A timer of systemd runs `components.backup` on each master, so backups continue if a master is lost.
"""

import json
import shlex
from collections.abc import Generator, Mapping
from pathlib import Path
from typing import Any

from pyinfra.api import DeployError, operation
from pyinfra.context import host

from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.roles.lib.cluster import get_setting, node_of
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.facts import CommandSucceeds, Files
from k8sfromscratch.roles.lib.files import files, render
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.read_ahead import read_fact, reads
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY, unit
from k8sfromscratch.roles.lib.tasks import DEFAULTS, describe_cluster, read_cluster_file
from k8sfromscratch.roles.pki.copies import COPY
from k8sfromscratch.roles.renewal import timer

SERVICE, TIMER = "kfs-backup.service", "kfs-backup.timer"
DIRECTORY = "/etc/kubernetes/backup"


@role("Backups", data_defaults=DEFAULTS)
def backup() -> None:
    """Installs or removes the timer of scheduled backups. Call it on all machines, after `control_plane`."""
    setting = get_setting("backups")
    if not setting or "masters" not in host.groups:
        removed_timer(name="No scheduled backups")
        return
    check = f"systemd-analyze calendar {shlex.quote(setting['schedule'])}"
    if not host.get_fact(CommandSucceeds, check=check):
        raise DeployError(
            f"backups.schedule: systemd does not understand {setting['schedule']!r}. Examples: `hourly`, `daily`,"
            " `*-*-* 03:00`; see OnCalendar in systemd.time(7)"
        )
    inputs = _list_inputs(setting.get("s3") or {})
    flags = BackupFlags(
        node_name=node_of(host).name,
        recipients=setting["recipients"],
        destination=setting["destination"],
        keep=setting["keep"],
        keys_file=COPY,
        **{f"s3_{name}": value for name, value in (setting.get("s3") or {}).items() if name in ("endpoint", "region")},
        **{flag: file.path for flag, file in inputs.items()},
    )
    files(name="Description of the cluster, and credentials", wanted=list(inputs.values()))
    units = {
        SERVICE: unit(f"{SERVICE}.j2", python=PYTHON, argv=flags.argv()),
        TIMER: render(f"systemd/{TIMER}.j2", schedule=setting["schedule"]),
    }
    timer(name="Timer", units=units)


def _list_inputs(s3: Mapping[str, Any]) -> dict[str, File]:
    """Returns the files that the program reads, by their flags."""
    texts = {
        "description_file": json.dumps(describe_cluster(), indent=1),
        "cluster_file": read_cluster_file(),
        **{f"s3_{name}": Path(s3[name]).read_text() for name in ("credentials_file", "ca_file") if s3.get(name)},
    }
    return {flag: File(f"{DIRECTORY}/{flag.removesuffix('_file')}", text) for flag, text in texts.items() if text}


@reads(lambda: {Files: [f"{UNIT_DIRECTORY}/{TIMER}"]})
@operation()
def removed_timer() -> Generator[Steps, None, None]:
    """The backups remain."""
    path = f"{UNIT_DIRECTORY}/{TIMER}"
    if path in read_fact(Files, paths=[path]):
        announce("delete", TIMER, "the stored backups remain")
        yield Steps(
            f"systemctl --quiet disable --now {TIMER}",
            f"rm -rf {DIRECTORY} {UNIT_DIRECTORY}/{SERVICE} {path}",
            "systemctl daemon-reload",
        )
