"""Creates the users of our services with systemd-sysusers.

pyinfra's `server.user` reads all users of the machine for each one, which took 500 ms of processor time on a lab machine.
"""

from collections.abc import Sequence

from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import FilteredItems, read_fact


class MissingUsers(FilteredItems):
    def command(self, items: Sequence[str]) -> str:
        return f"for u in {' '.join(items)}; do getent passwd $u >/dev/null || echo $u; done; true"


def build_users_file(name: str, wanted: Sequence[str]) -> File:
    """A reset recognizes our users by their comment."""
    return File(
        f"/etc/sysusers.d/{name}.conf", "".join(f'u {user} - "Kubernetes component"\n' for user in wanted), PUBLIC
    )


@machine_operation(lambda wanted: {MissingUsers: wanted})
def users(machine: Machine, wanted: Sequence[str]) -> Commands:
    """Creates the users of /etc/sysusers.d."""
    missing = read_fact(machine, MissingUsers, wanted)
    for user in missing:
        machine.announce("create", user, "user")
    if missing:
        yield "systemd-sysusers"
