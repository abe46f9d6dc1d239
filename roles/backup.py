"""Role of all machines: scheduled backups. Only labs have none by default.

A timer of systemd runs `components.backup` on each master, so backups continue if a master is lost. Each machine has an
agent, which runs only during a backup and therefore needs no rollout.
"""

import json
import shlex
from dataclasses import replace
from typing import Any

from pyinfra.context import host

from k8sfromscratch.components.backup.config import AgentFlags, BackupFlags
from k8sfromscratch.core.backup_status import FILE as STATUS
from k8sfromscratch.machine_tool.layout import (
    BACKUP_AGENT_KEY,
    BACKUP_PORT,
    KEYS,
    KUBERNETES,
    PYTHON,
    SUPER_ADMINISTRATOR,
    UNITS,
)
from k8sfromscratch.provisioning.cluster import backup_keys
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.model.sections import storage
from k8sfromscratch.provisioning.model.sections.storage import Backups, open_credentials
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import CommandSucceeds, Files, Texts, read_fact
from k8sfromscratch.provisioning.operations.files import Steps
from k8sfromscratch.provisioning.operations.node_bundle import bundle_layers
from k8sfromscratch.provisioning.operations.services import timer, triggered_service
from k8sfromscratch.provisioning.operations.units import service
from k8sfromscratch.provisioning.paths import read_user_text

NAME = "kfs-backup"
AGENT = "kfs-backup-agent"
DIRECTORY = f"{KUBERNETES}/backup"
TIMER = f"{UNITS}/{NAME}.timer"
SOCKET = f"{UNITS}/{AGENT}.socket"


@role("Backups")
def backup(machine: Machine) -> None:
    """Installs or removes scheduled backups. Call it on all machines, after `control_plane` and `node`."""
    setting = machine.deployment.backups
    if not setting or not machine.is_master:
        _removed_timer("No scheduled backups")
    if not setting:
        _removed_agent("No agent")
        return
    if machine.is_master and setting.schedule != Backups().schedule:
        _check_schedule(setting.schedule)
    layer = machine.artifacts.backup
    assert layer is not None
    bundle_layers("The program that copies volumes", layer)
    flags, inputs = _describe_store(machine, setting)
    flags["restic"] = f"{layer.root}/usr/bin/restic"
    _install_agent(machine, flags, inputs)
    if machine.is_master:
        _install_timer(machine, setting, flags)


def _check_schedule(schedule: str) -> None:
    if not host.get_fact(CommandSucceeds, check=f"systemd-analyze calendar {shlex.quote(schedule)}"):
        raise StepFailed(
            f"backups.schedule: systemd does not understand {schedule!r}. Examples: `hourly`, `daily`,"
            " `*-*-* 03:00`; see OnCalendar in systemd.time(7)",
            code=Code.INVALID_SETTING,
        )


def _describe_store(machine: Machine, setting: Backups) -> tuple[dict[str, Any], list[File]]:
    """Returns the `StoreFlags` and their files. A worker learns nothing about a bucket."""
    if not machine.is_master:
        return {"destination": storage.DIRECTORY}, []
    access = setting.s3
    texts = {
        "s3_credentials": access.credentials_file and open_credentials(access.credentials_file),
        "s3_ca": access.ca_file and read_user_text(access.ca_file),
    }
    inputs = {f"{name}_file": File(f"{DIRECTORY}/{name}", text) for name, text in texts.items() if text}
    flags = {"destination": setting.place, "s3_endpoint": access.endpoint, "s3_region": access.region}
    return flags | {flag: file.path for flag, file in inputs.items()}, [*inputs.values()]


def _install_agent(machine: Machine, store: dict[str, Any], inputs: list[File]) -> None:
    """Each start reads the files again, so they are no inputs of the unit."""
    key = File(BACKUP_AGENT_KEY, machine.pki.derive_agent_key(machine))
    flags = AgentFlags(key_file=key.path, container_runtime_endpoint=machine.runtime_endpoint, **store)
    agent = service(AGENT, python=PYTHON, argv=flags.argv(), ca_file=machine.ca_file)
    triggered_service(
        "Agent", replace(agent, files=[key, *inputs]), "socket", address=machine.address, port=BACKUP_PORT
    )


def _install_timer(machine: Machine, setting: Backups, store: dict[str, Any]) -> None:
    texts = {
        "description": json.dumps(machine.deployment.describe(), indent=1),
        "cluster": machine.deployment.read_cluster_file(),
    }
    inputs = {f"{name}_file": File(f"{DIRECTORY}/{name}", text) for name, text in texts.items() if text}
    paths: dict[str, Any] = {flag: file.path for flag, file in inputs.items()}
    flags = BackupFlags(
        node_name=machine.name,
        keys_file=KEYS,
        recipients=setting.recipients or [_use_own_key(machine)],
        kubeconfig=SUPER_ADMINISTRATOR,
        use_workers=not setting.destination,
        keep=setting.keep,
        keep_daily=setting.keep_daily,
        **store,
        **paths,
    )
    report = _build_report(machine, setting.schedule)
    writing = service(NAME, python=PYTHON, argv=flags.argv(), report=report, ca_file=machine.ca_file)
    timer("Timer", replace(writing, files=[*inputs.values()]), schedule=setting.schedule)
    _reported("The time of the next backup", setting.schedule)


def _use_own_key(machine: Machine) -> str:
    """Returns the recipient for a file that names none."""
    identity = machine.pki.keys.files[backup_keys.IDENTITY]
    if machine is machine.deployment.leading_master:
        _kept_key("The key of the backups", identity)
    return backup_keys.read_recipient(identity)


@machine_operation()
def _kept_key(machine: Machine, identity: str) -> Commands:
    cluster = machine.data.cluster_name
    if machine.deployment.is_executing and not backup_keys.locate_key(cluster, identity).exists():
        file = backup_keys.keep_key(cluster, identity)
        machine.deployment.report.notify(
            f"Keep a copy of {file} and of the cluster file away from this computer. This key opens all backups."
        )
    yield from ()


def _build_report(machine: Machine, schedule: str) -> list[str]:
    return [PYTHON, "-m", "k8sfromscratch.components.backup.status", machine.name, schedule]


@machine_operation(lambda schedule: {Texts: [STATUS]})
def _reported(machine: Machine, schedule: str) -> Commands:
    if json.dumps(schedule) not in read_fact(machine, Texts, [STATUS]).get(STATUS, ""):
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


@machine_operation(lambda: {Files: [SOCKET]})
def _removed_agent(machine: Machine) -> Commands:
    if SOCKET in read_fact(machine, Files, [SOCKET]):
        machine.announce("delete", f"{AGENT}.socket", "the stored backups remain")
        yield Steps(
            f"systemctl --quiet disable --now {AGENT}.socket",
            f"rm -f {BACKUP_AGENT_KEY} {UNITS}/{AGENT}.service {SOCKET}",
            "systemctl daemon-reload",
        )
