"""The loader that all our inventories call. pyinfra evaluates an inventory more than once, so it has no side effects."""

from collections.abc import Callable
from typing import Any, Literal, Protocol

from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.notices import report_fatal

Group = list[tuple[str, dict[str, Any]]]
"""The names of hosts, each with all data that the roles read."""


class Machines(Protocol):
    def list_hosts(self, role: Literal["master", "worker"]) -> Group: ...


def load_groups(open_machines: Callable[[], Machines]) -> tuple[Group, Group]:
    """Returns the masters and the workers. Ends pyinfra with a message if the configuration is invalid."""
    try:
        machines = open_machines()
        return machines.list_hosts("master"), machines.list_hosts("worker")
    except ProvisioningError as error:
        report_fatal(str(error))
        raise SystemExit(str(error)) from None
