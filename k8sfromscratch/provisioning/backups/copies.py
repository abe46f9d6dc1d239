"""Restores the scheduled copies of volumes. The files go from the destination to their node, and not through this host.

`restore_volumes` ends a complete restore: the agents exist only after the deployment, so the restore leaves an annotation
on each PersistentVolume. All functions raise StepFailed.
"""

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.components.backup.archive import Manifest
from k8sfromscratch.components.backup.restic import Login
from k8sfromscratch.core.lifecycle import volume_copies
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM, Copy, read_copy
from k8sfromscratch.machine_tool.layout import BACKUP_PORT, VOLUMES
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.volume_calls import FETCH_S
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.local_volumes import name_claim
from k8sfromscratch.provisioning.model.sections.storage import DIRECTORY
from k8sfromscratch.provisioning.notices import report_activity
from k8sfromscratch.provisioning.preflight.shared_storage import find_reader


def locate_destination(machine: Machine) -> str:
    """Returns the machine's directory for backups. A master with a bucket has none."""
    setting = machine.deployment.backups
    return setting.place if setting and machine.is_master else DIRECTORY


def find_holder(deployment: Deployment, copy: Copy) -> Machine:
    """Returns a machine whose agent serves the copy. The user may have moved its repository to another machine."""
    if deployment.backups is None:
        raise StepFailed("its copy needs scheduled backups: turn `backups` on", code=Code.BACKUP_NOT_FOUND)
    if deployment.backups.is_bucket and not copy.holder:
        return deployment.leading_master
    for machine in sorted(deployment.active, key=lambda machine: machine.name != copy.holder):
        if copy.snapshot in machine.remote.list_files(f"{locate_destination(machine)}/{copy.repository}/snapshots"):
            return machine
    raise StepFailed(
        f"no reachable machine has its copy, which was {f'on {copy.holder}' if copy.holder else 'in a bucket'}: start that"
        " machine, set the earlier `backups.destination`, or choose another backup",
        code=Code.BACKUP_NOT_FOUND,
    )


def select_copies(deployment: Deployment, manifest: Manifest) -> tuple[dict[str, Copy], list[str]]:
    """Returns the backup's copies that these machines can restore, and a problem for each other one."""
    usable = {}
    problems = []
    for name, volume in manifest.copies.items():
        if volume.last is not None:
            try:
                find_holder(deployment, volume.last)
                usable[name] = volume.last
            except Unreachable:
                raise
            except StepFailed as error:
                problems.append(f"the volume {name} of the claim {volume.claim}, because {error}")
    return usable, problems


def fetch_copy(target: Machine, name: str, copy: Copy, secret: str, claim_bytes: int) -> None:
    """Makes the copy the uploaded volume `name` of the target. `secret` is that of the backup's cluster."""
    deployment = target.deployment
    holder = find_holder(deployment, copy)
    keys = deployment.key_store.read()
    if keys is None or volume_copies.AGENTS_SECRET not in keys.files:
        raise StepFailed(
            "this computer lacks the key of the backup agents: run `kfs cluster apply`", code=Code.KEYS_MISSING
        )
    key = volume_copies.derive_agent_key(keys.files[volume_copies.AGENTS_SECRET], holder.name, holder.address)
    ticket = volume_copies.issue_ticket(key, "read", copy.repository, deployment.clock.now().timestamp() + FETCH_S)
    url = f"https://{holder.address}:{BACKUP_PORT}/{copy.repository}/"
    report_activity(f"Restoring the volume {name} on {target.name}")
    target.remote.fetch_volume(
        name, copy, Login(url, *ticket, volume_copies.derive_password(secret, copy.volume)), claim_bytes
    )


def _restore_annotated(deployment: Deployment) -> None:
    master = deployment.leading_master
    before = master.installation.api
    if deployment.backups is None or (before is not None and not before.has_restores):
        return
    volumes = [
        volume for volume in master.remote.list_volume_objects()["persistentvolumes"] if read_copy(volume, RESTORE_FROM)
    ]
    aside = f"before-{format_time(deployment.clock.now())}"

    def restore_all(machine: Machine) -> list[str]:
        own = [volume for volume in volumes if annotations_of(volume).get(volume_fields.LOCAL_NODE) == machine.name]
        return [problem for volume in own if (problem := _restore(deployment, machine, volume, aside))]

    problems = [problem for found in run_on_all(restore_all, deployment.active).values() for problem in found]
    for volume in filter(volume_fields.is_shared, volumes):
        problems += filter(None, [_restore(deployment, None, volume, aside)])
    if problems:
        title = Code.RESTORE_INCOMPLETE.mark("these volumes keep their present files, if any:")
        advice = f"`kfs cluster apply` tries again. To give up, run `kubectl annotate pv NAME {RESTORE_FROM}-`"
        raise StepFailed("\n  - ".join((title, *problems)) + f"\n{advice}")
    if volumes:
        deployment.report.notify(
            f"If a volume had files, they are now in {VOLUMES}/.{aside} of its node, or in the shared storage."
        )


def _restore(deployment: Deployment, machine: Machine | None, volume: Object, aside: str) -> str:
    """Returns the problem, or an empty text. A shared volume has no `machine`."""
    name = key_of(volume)
    copy = read_copy(volume, RESTORE_FROM)
    assert copy is not None
    try:
        machine = machine or find_reader(deployment)
        secret = machine.pki.keys.files[volume_copies.SECRET]
        fetch_copy(machine, name, copy, secret, int(volume_fields.capacity_of(volume)))
        machine.remote.use_uploaded_volume(name, aside)
    except StepFailed as error:
        return f"the volume {name} of the claim {name_claim(volume)}: {error}"
    deployment.leading_master.remote.end_volume_restore(name)
    return ""


restore_volumes = Procedure("Storage | Restores that are pending", _restore_annotated)
"""It follows the role `backup`."""
