"""Decides how much of a machine's memory the pods cannot use, so that the cluster's services always have theirs.

The amounts are the resident memory in `benchmarks/bench_footprint.py`, with that of systemd and containerd. A master also
needs the 200 MB that clients can make its apiserver hold.

On a virtual machine, an idle compact master needed 440 MiB with its kernel, and 100 MiB for the files of its programs. With a
smaller reserve, one pod kept the API from responding for minutes (`tests/vm/test_vm_small.py`).

The reserves of a master and of a worker are 576 and 288 MiB with 1 GiB, and 960 and 512 MiB with 8 GiB. They are at
most the machine's size minus 448 MiB. If memory is short anyway, the kernel ends pods before services. With cgroups of
version 2, it never reclaims two thirds of the reserve. If a master with less than 900 MB is the only machine, DNS and
the ingress controller begin with one replica.
"""

NODE_MIB = {"separate": 256, "single": 256, "compact": 160}
CONTROL_PLANE_MIB = {"separate": 448, "single": 352, "compact": 352}
"""By the setting `control_plane`."""
STEP_MIB = 256
"""The kernel reports a little less than the machine has, and not the same after each update."""
PODS_MIN_MIB = 448
"""For the add-ons, a small application, and the threshold of evictions. A small machine thus reserves too little."""
MASTER_MIN_MIB = 900
"""A smaller master must be compact."""
TINY_THRESHOLD_MIB = 20
"""Such a master evicts pods below this. The files of running programs count as used, so it never has the usual 100 MiB."""


def select_memory_reserve_mib(memory_mib: int, layout: str, *, is_master: bool) -> int:
    """A larger machine has more pods and objects, so the reserve grows by 1/32 of its memory."""
    size_mib = -(-memory_mib // STEP_MIB) * STEP_MIB
    needed_mib = NODE_MIB[layout] + CONTROL_PLANE_MIB[layout] * is_master + size_mib // 32
    return max(0, min(needed_mib, size_mib - PODS_MIN_MIB))


def select_protected_mib(reserve_mib: int) -> int:
    """Returns the services' `MemoryMin`. The kernel needs the rest: if their page cache could keep the whole reserve, the
    machine would run out of memory before the pods reach their limit.
    """
    return reserve_mib * 2 // 3
