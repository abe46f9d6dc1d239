"""Keeps the scheduled copies of volumes that a machine stores, when it leaves the cluster."""

from k8sfromscratch.components.backup.config import HandOver
from k8sfromscratch.machine_tool.layout import BACKUP_AGENT_KEY, BACKUP_PORT, KEYS, PKI
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_local_volumes
from k8sfromscratch.provisioning.notices import report_activity
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster


def hand_over_copies(cluster: ObservedCluster, api: MasterRemote, name: str, address: str) -> None:
    """The machine must respond. Raises StepFailed, unless the user has agreed to lose data."""
    deployment = cluster.deployment
    setting = deployment.backups
    if setting is None or setting.is_bucket:
        return
    if not (key := cluster.remotes[name, address].read_text(BACKUP_AGENT_KEY).strip()):
        return
    holders = deployment.active_masters if setting.destination else deployment.active
    volumes = list_local_volumes(api.list_volume_objects()["persistentvolumes"])
    request = HandOver(
        name=name,
        address=address,
        key=key,
        holders={machine.name: machine.address for machine in holders},
        nodes={volume.name: volume.node for volume in volumes},
        port=BACKUP_PORT,
        keys_file=KEYS,
        ca_file=f"{PKI}/ca.crt",
    )
    report_activity(f"Copying the backups of volumes that {name} stores")
    try:
        moved = api.hand_over_copies(request)
    except StepFailed as error:
        if not cluster.topology.may_discard_volumes:
            raise StepFailed(
                f"{name} stays in the cluster, because its backups of volumes cannot be copied: {error}\nCorrect this,"
                " and run the command again. To agree to their loss, add --discard-volumes",
                code=Code.VOLUME_AT_RISK,
            ) from error
        deployment.report.notify(f"The backups of volumes on {name} leave with it: {error}")
    else:
        if moved:
            deployment.report.notify(
                f"The backups of volumes that {name} has stored are now on {', '.join(sorted({*moved.values()}))}"
            )
