"""Decides on which node each local volume is after a restore. A volume that has moved stays on its new node.

A machine cannot take a volume from a listed node by reporting its files. Each move is therefore recorded with the
cluster's keys, which the control host and the masters have.
"""

import json
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.core.lifecycle.keys import MOVED_VOLUMES, Files
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    DIRECTORY,
    SPARE_BYTES,
    LocalVolume,
    Placement,
    Storage,
)


def read_moved_volumes(files: Files) -> dict[str, str]:
    """Returns the last node of each volume that has moved. A missing or damaged record is empty."""
    try:
        return dict(json.loads(files.get(MOVED_VOLUMES, "{}")))
    except (ValueError, TypeError):
        return {}


def add_moved_volumes(files: Files, nodes: Mapping[str, str]) -> dict[str, str]:
    """Returns the file of the record with these volumes and their nodes."""
    return {MOVED_VOLUMES: json.dumps({**read_moved_volumes(files), **nodes}, indent=1, sort_keys=True)}


@dataclass
class RestoredVolumes:
    last_nodes: Mapping[str, str]
    """The nodes of volumes according to the masters. Other volumes are on the node that the backup names."""
    nodes: dict[str, str] = field(default_factory=dict)
    """The new node of each volume that has moved, or whose node is not in the file."""
    uploads: dict[str, str] = field(default_factory=dict)
    """The node of each volume that gets the backup's files."""
    problems: list[str] = field(default_factory=list)
    lost: list[LocalVolume] = field(default_factory=list)
    taken_bytes: Counter[str] = field(default_factory=Counter)
    """The size of the uploads to each node, without those of `add_placement`."""

    def locate(
        self,
        volumes: Sequence[LocalVolume],
        saved_bytes: Mapping[str, int],
        listed: Collection[str],
        storages: Mapping[str, Storage],
    ) -> dict[LocalVolume, int]:
        """Returns the sizes of the backup's volumes that need a new node. `storages` has the machines that respond."""
        waiting = {}
        for volume in volumes:
            holders = [name for name, storage in storages.items() if volume.name in storage.sizes_bytes]
            last_node = self.last_nodes.get(volume.name, volume.node)
            if len(holders) > 1:
                self.problems.append(
                    Code.VOLUME_CONFLICT.mark(
                        f"{' and '.join(holders)} have files of the {volume}: rename the outdated"
                        f" {DIRECTORY}/{volume.name}"
                    )
                )
            elif holders and holders != [volume.node]:
                self._follow(volume, holders[0], last_node, listed)
            elif not holders and last_node != volume.node and last_node in listed:
                self.nodes[volume.name] = last_node  # it is down, or has lost the files
            node = self.nodes.get(volume.name, volume.node)
            if volume.name not in saved_bytes:
                self.lost += [] if node in listed else [volume]
            elif node in listed:
                self.uploads[volume.name] = node
                self.taken_bytes[node] += saved_bytes[volume.name]
            else:
                waiting[volume] = saved_bytes[volume.name]
        for node, size_bytes in self.taken_bytes.items():
            if node not in storages:
                self.problems.append(
                    Code.MACHINES_MISSING.mark(
                        f"{node} is not reached, and has volumes: start {node}, or remove it from the file"
                    )
                )
            elif storages[node].free_bytes < size_bytes + SPARE_BYTES:
                needed = (
                    f"{(size_bytes + SPARE_BYTES) // 2**20} MiB beside its present volumes and its kubelet's reserve"
                )
                self.problems.append(
                    Code.DISK_LOW.mark(f"{node} needs {needed}: free some space on {node}, or use --keep-volumes")
                )
        return waiting

    def _follow(self, volume: LocalVolume, holder: str, last_node: str, listed: Collection[str]) -> None:
        """`holder` reports files of a volume that was on another node at the time of the backup."""
        if holder == last_node or last_node not in listed:
            self.nodes[volume.name] = holder
        else:
            self.problems.append(
                Code.VOLUME_CONFLICT.mark(
                    f"{holder} has files of the {volume}, which belongs to {last_node}: rename"
                    f" {DIRECTORY}/{volume.name} on {holder}. If these are the right files, first copy them to"
                    f" {last_node}"
                )
            )

    def add_placement(self, placement: Placement) -> None:
        for volume, node in placement.targets.items():
            self.nodes[volume.name] = self.uploads[volume.name] = node
        for volume, reason in placement.obstacles.items():
            self.problems.append(
                Code.VOLUME_HAS_NO_NODE.mark(f"the {volume} has no place, because {reason}: add a node to the file")
            )
