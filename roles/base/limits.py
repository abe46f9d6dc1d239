"""Raises the kernel's limits that all pods of a machine share. It never lowers a limit.

A machine that is a container cannot change these limits, and keeps those of its host.
"""

from collections.abc import Generator

from pyinfra.api import FactBase
from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.roles.lib.commands import PUBLIC, File
from k8sfromscratch.roles.lib.plan import announce

MINIMA = {
    # The default of 128 is for all processes of root, in all containers.
    "fs.inotify.max_user_instances": 8192,
    # The default grows with the memory, up to this value.
    "fs.inotify.max_user_watches": 1048576,
}
AT_BOOT = File(
    "/etc/sysctl.d/00-k8sfromscratch.conf", "".join(f"-{key} = {value}\n" for key, value in MINIMA.items()), mode=PUBLIC
)
"""The boot reads this file first, so the files of the machine's owner override it. `-` ignores a failure."""
RAISED = "/var/lib/limits-before-k8sfromscratch"
"""A line `FILE EARLIER OURS` for each raised limit, which the role `reset` reads."""


def _locate(key: str) -> str:
    return f"/proc/sys/{key.replace('.', '/')}"


class WritableLimits(FactBase[dict[str, int]]):
    """The values of those keys of MINIMA that the machine can change."""

    default = dict

    def command(self) -> str:
        return "; ".join(f"[ ! -w {_locate(key)} ] || echo {key} $(cat {_locate(key)})" for key in MINIMA)

    def process(self, output: list[str]) -> dict[str, int]:
        return {key: int(value) for key, value in map(str.split, output)}


@operation()
def raise_limits() -> Generator[str, None, None]:
    """Raises each limit that is below its minimum, and records the earlier value."""
    low = {key: value for key, value in host.get_fact(WritableLimits).items() if value < MINIMA[key]}
    for key in low:
        announce("set", key, f"to {MINIMA[key]}")
    for key, value in low.items():
        yield f"echo {_locate(key)} {value} {MINIMA[key]} >>{RAISED}"
        yield f"echo {MINIMA[key]} >{_locate(key)}"
