"""Operations for the kernel's modules, settings and limits.

pyinfra's `server.modprobe` runs only for missing modules, because it knows neither built-in ones nor containers.
`server.sysctl` needs the program sysctl, which a machine may lack.
"""

from collections.abc import Mapping, Sequence

from pyinfra.api import FactBase
from pyinfra.operations import server

from k8sfromscratch.machine_tool.layout import (
    RAISED_LIMITS,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import FilteredItems, read_fact

LIMITS = {
    # The default of 128 is for all processes of root, in all containers.
    "fs.inotify.max_user_instances": 8192,
    # The default grows with the memory, up to this value.
    "fs.inotify.max_user_watches": 1048576,
}
"""Minima of the limits that all pods of a machine share."""


def _locate(key: str) -> str:
    return f"/proc/sys/{key.replace('.', '/')}"


class WritableSysctls(FactBase[dict[str, str]]):
    """The values of the settings that exist, and that the machine can change. A container keeps its host's limits."""

    default = dict

    def command(self, items: Sequence[str]) -> str:
        # dash's `read` would return only the first digit: it reads single bytes, and these files end after one read.
        return "; ".join(f"[ ! -w {_locate(key)} ] || echo {key} $(cat {_locate(key)})" for key in items)

    def process(self, output: list[str]) -> dict[str, str]:
        return {key: value for key, _, value in (line.partition(" ") for line in output)}


class MissingModules(FilteredItems):
    """Modules that are neither loaded nor built in. Empty in containers and on kernels that cannot load modules."""

    def command(self, items: Sequence[str]) -> str:
        loop = f"for m in {' '.join(items)}; do [ -d /sys/module/$m ] || echo $m; done"
        return f"if [ -e /proc/modules ] && ! systemd-detect-virt --quiet --container; then {loop}; fi; true"


@machine_operation(lambda: {WritableSysctls: LIMITS})
def raised_limits(machine: Machine) -> Commands:
    """Raises each limit that is below its minimum, and records the earlier value for a reset. It never lowers one."""
    present = read_fact(machine, WritableSysctls, list(LIMITS))
    low = [key for key in LIMITS if key in present and int(present[key]) < LIMITS[key]]
    for key in low:
        machine.announce("set", key, f"to {LIMITS[key]}")
    for key in low:
        yield f"echo {_locate(key)} {present[key]} {LIMITS[key]} >>{RAISED_LIMITS} && echo {LIMITS[key]} >{_locate(key)}"


@machine_operation(lambda modules, sysctls: {MissingModules: modules, WritableSysctls: sysctls})
def kernel(machine: Machine, modules: Sequence[str], sysctls: Mapping[str, str]) -> Commands:
    missing = read_fact(machine, MissingModules, modules)
    present = read_fact(machine, WritableSysctls, list(sysctls))
    differing = {key: value for key, value in sysctls.items() if present.get(key) != value}
    for module in missing:
        machine.announce("load", module, "kernel module")
    for key, value in differing.items():
        machine.announce("set", key, f"to {value}")
    for module in missing:
        yield from server.modprobe._inner(module)
    for key, value in differing.items():
        yield f"echo {value} >{_locate(key)}"
