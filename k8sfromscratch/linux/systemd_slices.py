"""Creates cgroups through systemd: it reverts changes in its own part of the hierarchy that it does not know.

A slice is a group without processes of its own. This module calls systemd on D-Bus with the program `busctl`.
"""

from k8sfromscratch.linux.cgroups import CPU_PERIOD_US, GroupLimits, compute_weight
from k8sfromscratch.linux.command import CommandError, run_command

_MANAGER = ("org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager")
_UNLIMITED = 2**64 - 1


async def apply_slice(name: str, limits: GroupLimits) -> None:
    """Creates the slice, or changes its limits. `name` is that of the unit, such as `kubepods-burstable.slice`.

    Raises OSError.
    """
    quota_us = limits.cpu_quota_us * 1_000_000 // CPU_PERIOD_US  # in each second
    properties = {
        "CPUWeight": compute_weight(limits.cpu_shares),
        "CPUQuotaPerSecUSec": quota_us or _UNLIMITED,
        "MemoryMax": limits.memory_bytes or _UNLIMITED,
        "MemorySwapMax": 0,
        "TasksMax": limits.pids_max or _UNLIMITED,
    }
    values = [str(len(properties))]
    for key, value in properties.items():
        values += [key, "t", str(value)]
    try:
        await _call("StartTransientUnit", "ssa(sv)a(sa(sv))", name, "replace", *values, "0")
    except CommandError as error:
        if "already" not in str(error):
            raise OSError(f"systemd did not create {name}: {error}") from error
        try:
            await _call("SetUnitProperties", "sba(sv)", name, "true", *values)
        except CommandError as again:
            raise OSError(f"systemd did not change {name}: {again}") from again


async def remove_slice(name: str) -> None:
    """Removes the slice. Does nothing if it does not exist."""
    await run_command("busctl", "call", *_MANAGER, "StopUnit", "ss", name, "replace", check=False)


async def _call(method: str, *arguments: str) -> None:
    await run_command("busctl", "call", *_MANAGER, method, *arguments)
