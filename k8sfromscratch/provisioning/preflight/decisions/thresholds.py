"""Computes how much of a disk a volume can use before the kubelet reports DiskPressure and evicts pods."""

from collections.abc import Iterable

from k8sfromscratch.components.kubelet.decisions.thresholds import parse_minimums
from k8sfromscratch.provisioning.model.decisions.local_volumes import Storage

ANY_NUMBER = 2**60


def subtract_thresholds(storage: Storage, flags: Iterable[str]) -> Storage:
    """Returns the storage with only the bytes and inodes free that exceed the thresholds. The numbers can be negative.

    `flags` are the values of the kubelet's --eviction-hard and --eviction-soft.
    """
    minimums = [minimum for flag in flags for minimum in parse_minimums(flag).items()]

    def reserve(resource: str, capacity: int) -> int:
        signals = [f"{file_system}.{resource}" for file_system in storage.shared_with]
        return max((amount.of(capacity) for signal, amount in minimums if signal in signals), default=0)

    free_inodes = storage.free_inodes - reserve("inodesFree", storage.total_inodes)
    return storage._replace(
        free_bytes=storage.free_bytes - reserve("available", storage.total_bytes),
        free_inodes=free_inodes if storage.total_inodes else ANY_NUMBER,
    )
