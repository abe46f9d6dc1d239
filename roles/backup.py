"""Role of the masters: scheduled backups, if the cluster has the setting `backups`.

A timer of systemd runs `components.backup` on each master, so backups continue if a master is lost.
"""

import json
import shlex
from dataclasses import replace
from typing import Any

from pyinfra.context import host

from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.core.backup_status import FILE as STATUS
from k8sfromscratch.machine_tool.layout import (
    KEYS,
    KUBERNETES,
    PYTHON,
    UNITS,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import CommandSucceeds, Files, read_fact
from k8sfromscratch.provisioning.operations.files import Steps
from k8sfromscratch.provisioning.operations.services import timer
from k8sfromscratch.provisioning.operations.units import service
from k8sfromscratch.provisioning.paths import read_user_text

NAME = "kfs-backup"
DIRECTORY = f"{KUBERNETES}/backup"
TIMER = f"{UNITS}/{NAME}.timer"


@role("Backups")
def backup(machine: Machine) -> None:
    """Installs or removes the timer of scheduled backups. Call it on all machines, after `control_plane`."""
    setting = machine.settings.backups
    if not setting or not machine.is_master:
        _removed_timer("No scheduled backups")
        return
    if not host.get_fact(CommandSucceeds, check=f"systemd-analyze calendar {shlex.quote(setting.schedule)}"):
        raise StepFailed(
            f"backups.schedule: systemd does not understand {setting.schedule!r}. Examples: `hourly`, `daily`,"
            " `*-*-* 03:00`; see OnCalendar in systemd.time(7)",
            code=Code.INVALID_SETTING,
        )
    s3_files = {"s3_credentials": setting.s3.credentials_file, "s3_ca": setting.s3.ca_file}
    texts = {
        "description": json.dumps(machine.deployment.describe(), indent=1),
        "cluster": machine.deployment.read_cluster_file(),
        **{name: read_user_text(file) for name, file in s3_files.items() if file},
    }
    inputs = {f"{name}_file": File(f"{DIRECTORY}/{name}", text) for name, text in texts.items() if text}
    paths: dict[str, Any] = {flag: file.path for flag, file in inputs.items()}
    flags = BackupFlags(
        node_name=machine.name,
        keys_file=KEYS,
        s3_endpoint=setting.s3.endpoint,
        s3_region=setting.s3.region,
        **setting.model_dump(include={"recipients", "destination", "keep"}),
        **paths,
    )
    # Each backup reads the files again, so they are no inputs of the unit.
    report = _build_report(machine, setting.schedule)
    writing = service(NAME, python=PYTHON, argv=flags.argv(), report=report, ca_file=machine.ca_file)
    timer("Timer", replace(writing, files=[*inputs.values()]), schedule=setting.schedule)
    _reported("The time of the next backup", setting.schedule)


def _build_report(machine: Machine, schedule: str) -> list[str]:
    return [PYTHON, "-m", "k8sfromscratch.components.backup.status", machine.name, schedule]


@machine_operation()
def _reported(machine: Machine, schedule: str) -> Commands:
    if not host.get_fact(CommandSucceeds, check=f"grep -qsF {shlex.quote(json.dumps(schedule))} {STATUS}"):
        machine.announce("update", STATUS, "the schedule")
        yield shlex.join(_build_report(machine, schedule))


@machine_operation(lambda: {Files: [TIMER]})
def _removed_timer(machine: Machine) -> Commands:
    if TIMER in read_fact(machine, Files, [TIMER]):
        machine.announce("delete", f"{NAME}.timer", "the stored backups remain")
        yield Steps(
            f"systemctl --quiet disable --now {NAME}.timer",
            shlex.join(_build_report(machine, "")),
            f"rm -rf {DIRECTORY} {STATUS} {UNITS}/{NAME}.service {TIMER}",
            "systemctl daemon-reload",
        )
