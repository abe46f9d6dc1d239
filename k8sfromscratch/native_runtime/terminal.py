"""Creates terminals (pty) for programs in containers.

A terminal has two ends. The program uses one like a keyboard and a screen, and a process outside of the container reads
and writes the other one. The terminal belongs to the container's own /dev/pts, so that programs find its name.
"""

import fcntl
import os
import struct
import termios
from typing import NamedTuple

from k8sfromscratch.linux.beneath import Directory

_TIOCSPTLCK, _TIOCGPTPEER = 0x40045431, 0x5441
_MULTIPLEXER = os.makedev(5, 2)


class Terminal(NamedTuple):
    """Descriptors of both ends. The program receives `slave`."""

    master: int
    slave: int


def open_terminal(root: Directory) -> Terminal:
    """Creates a terminal in a container. Raises OSError."""
    with root.locate_in_root("/dev/pts/ptmx") as found:
        # The container can replace the file. Opening another device can have effects of its own.
        if os.fstat(found).st_rdev != _MULTIPLEXER:
            raise OSError("/dev/pts/ptmx of the container does not create terminals")
        flags = os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC
        master = os.open(f"/proc/self/fd/{found}", flags)
    fcntl.ioctl(master, _TIOCSPTLCK, struct.pack("i", 0))
    return Terminal(master, fcntl.ioctl(master, _TIOCGPTPEER, flags))


def set_size(master: int, rows: int, columns: int) -> None:
    fcntl.ioctl(master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))


def become_controlling(slave: int) -> None:
    """Makes the terminal that of this process, which must lead a session. Ctrl-C then interrupts its children."""
    fcntl.ioctl(slave, termios.TIOCSCTTY, 0)
