"""Reads what `decisions.placement` needs to choose nodes for volumes. All functions raise StepFailed."""

from collections.abc import Collection, Mapping, Sequence

from k8sfromscratch.api.objects import Object, annotations_of, key_of, labels_of, spec_of, status_of
from k8sfromscratch.machine_tool.nodes import CORDONED
from k8sfromscratch.machine_tool.objects import build_node_patch
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.model.decisions.addon_pods import STARTING
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    LocalVolume,
    Placement,
    Space,
    Storage,
    list_local_volumes,
)
from k8sfromscratch.provisioning.preflight.decisions.thresholds import ANY_NUMBER, subtract_thresholds

Objects = Mapping[str, Sequence[Object]]
"""The result of `MasterRemote.list_volume_objects` or `list_placement_objects`."""
CORDON_TAINT = "node.kubernetes.io/unschedulable"


def plan_moves(deployment: Deployment, objects: Objects, leaving: Mapping[str, Remote]) -> Placement:
    """`leaving` are the machines that have left the file and still respond."""
    volumes = list_local_volumes(objects["persistentvolumes"])
    needs: dict[LocalVolume, Space] = {}
    for name, remote in leaving.items():
        needs |= measure_needs(remote, [volume for volume in volumes if volume.node == name])
    return place(deployment, objects, needs, {})


def measure_needs(source: Remote, volumes: Sequence[LocalVolume]) -> dict[LocalVolume, Space]:
    """Leaves out the volumes that the machine lacks."""
    found = source.measure_volumes([volume.name for volume in volumes])
    return {
        volume: Space(found.sizes_bytes[volume.name], found.file_counts.get(volume.name, 0))
        for volume in volumes
        if volume.name in found.sizes_bytes
    }


def measure_room(machine: Machine, names: Sequence[str] = ()) -> Storage:
    """Measures the volumes `names`. Only the space above the kubelet's thresholds counts as free."""
    flags = machine.read_user_flags("kubelet_flags")
    hard = flags.get("eviction_hard", [machine.eviction_hard])[-1]
    soft = flags.get("eviction_soft", [""])[-1]
    return subtract_thresholds(machine.remote.measure_volumes(names), (hard, soft))


def place(
    deployment: Deployment,
    objects: Objects,
    needs: Mapping[LocalVolume, Space],
    taken_bytes: Mapping[str, int],
    candidates: Collection[str] | None = None,
) -> Placement:
    """`taken_bytes` is the space that each node needs for other volumes. By default, all machines are candidates."""
    if not needs:
        return Placement({}, {})
    from k8sfromscratch.provisioning.preflight.decisions.placement import place_volumes  # numpy loads slowly

    def measure(machine: Machine) -> Space:
        if machine.is_absent:  # a dry run cannot measure a machine that the lab has yet to create
            return Space(ANY_NUMBER, ANY_NUMBER)
        found = measure_room(machine)
        return Space(found.free_bytes - taken_bytes.get(machine.name, 0), found.free_inodes)

    usable = [machine for machine in deployment.machines if machine.is_active or machine.is_absent]
    chosen = [machine for machine in usable if candidates is None or machine.name in candidates]
    rooms = {machine.name: room for machine, room in run_on_all(measure, chosen).items()}
    live = {key_of(node): node for node in objects["nodes"]}
    nodes = [_describe_node(machine, live.get(machine.name)) for machine in deployment.machines]
    return place_volumes(needs, {**objects, "nodes": nodes}, rooms)


def _describe_node(machine: Machine, live: Object | None) -> Object:
    """Returns the Node as it is at the end of this deployment."""
    present = live or {"metadata": {}}
    usual = {"kubernetes.io/hostname": machine.name, "kubernetes.io/os": "linux"}
    manifest = {"metadata": {"labels": machine.labels}, "spec": {"taints": machine.taints}}
    patched = (build_node_patch(manifest, live) or live) if live else manifest
    is_drained = CORDONED in annotations_of(present)
    passing = (*STARTING, CORDON_TAINT) if is_drained else STARTING
    spec = {
        "taints": [taint for taint in spec_of(patched).get("taints", ()) if taint["key"] not in passing],
        "unschedulable": spec_of(present).get("unschedulable") and not is_drained,
    }
    node = {"metadata": {"name": machine.name, "labels": usual | labels_of(present) | machine.labels}, "spec": spec}
    return node | {"status": status_of(present)} if status_of(present).get("allocatable") else node
