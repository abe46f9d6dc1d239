"""Reads what `provisioning.volumes.decisions.local_volumes` needs to choose nodes for volumes. All functions raise StepFailed."""

from collections.abc import Mapping, Sequence

from k8sfromscratch.api.objects import Object, key_of, labels_of, spec_of
from k8sfromscratch.machine_tool.objects import build_node_patch
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.rollout.decisions.addon_pods import STARTING
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import (
    LocalVolume,
    Placement,
    list_local_volumes,
    place_volumes,
)

Objects = Mapping[str, Sequence[Object]]
"""The result of `Remote.list_volume_objects`."""


def plan_moves(deployment: Deployment, objects: Objects, leaving: Mapping[str, Remote]) -> Placement:
    """`leaving` are the machines that have left the file and still respond."""
    volumes = list_local_volumes(objects["persistentvolumes"])
    sizes_bytes: dict[LocalVolume, int] = {}
    for name, remote in leaving.items():
        own = [volume for volume in volumes if volume.node == name]
        found = remote.measure_volumes([volume.name for volume in own]).sizes_bytes
        sizes_bytes |= {volume: found[volume.name] for volume in own if volume.name in found}
    return place(deployment, objects, sizes_bytes, {})


def place(
    deployment: Deployment, objects: Objects, sizes_bytes: Mapping[LocalVolume, int], taken_bytes: Mapping[str, int]
) -> Placement:
    """`taken_bytes` is the space that each node needs for other volumes."""
    machines = (
        [machine for machine in deployment.machines if machine.is_active or machine.is_absent] if sizes_bytes else []
    )
    live = {key_of(node): node for node in objects["nodes"]}
    nodes = [_describe_node(machine, live.get(machine.name)) for machine in machines]
    # A dry run cannot measure a machine that the lab has yet to create.
    free = run_on_all(
        lambda machine: 2**60 if machine.is_absent else machine.remote.measure_volumes([]).free_bytes, machines
    )
    free_bytes = {machine.name: size - taken_bytes.get(machine.name, 0) for machine, size in free.items()}
    listed = {machine.name for machine in deployment.machines}
    staying = [volume for volume in list_local_volumes(objects["persistentvolumes"]) if volume.node in listed]
    return place_volumes(sizes_bytes, staying, objects["pods"], nodes, free_bytes)


def _describe_node(machine: Machine, live: Object | None) -> Object:
    """Returns the Node as it is at the end of this deployment."""
    usual = {"kubernetes.io/hostname": machine.name, "kubernetes.io/os": "linux"}
    labels = {**usual, **labels_of(live or {"metadata": {}}), **machine.labels}
    manifest = {"metadata": {"labels": machine.labels}, "spec": {"taints": machine.taints}}
    patched = (build_node_patch(manifest, live) or live) if live else manifest
    taints = [taint for taint in spec_of(patched).get("taints", ()) if taint["key"] not in STARTING]
    return {"metadata": {"name": machine.name, "labels": labels}, "spec": {"taints": taints}}
