"""Reads the counters of network interfaces, also in the network namespace of another process."""

import os
from dataclasses import dataclass

from k8sfromscratch.linux.kernel_tables import read_lines

LOOPBACK = "lo"


@dataclass(frozen=True, slots=True)
class Interface:
    """Counters of a network interface."""

    received_bytes: int
    received_packets: int
    received_errors: int
    received_dropped: int
    sent_bytes: int
    sent_packets: int
    sent_errors: int
    sent_dropped: int


def read_interfaces(pid: int | str = "self") -> dict[str, Interface]:
    """Returns the interfaces in the network namespace of a process, without loopback. Empty if it has ended."""
    try:
        lines = read_lines(f"/proc/{pid}/net/dev")[2:]
    except OSError:
        return {}
    interfaces = {}
    for line in lines:
        name, _, rest = line.partition(":")
        values = [int(word) for word in rest.split()]
        name = os.fsencode(name.strip(" ")).decode(errors="replace")
        if name != LOOPBACK:
            interfaces[name] = Interface(*values[:4], *values[8:12])
    return interfaces
