"""Reads the running machines and their SSH access from Vagrant, for the inventory.

Vagrant chooses address, user and key. The name of a machine determines its role in the cluster. Vagrant needs seconds
to respond, so each process asks only once. The SSH host keys are stored next to Vagrant's files under the machine's ID.
A rebuilt machine has a new ID, and its key is accepted at the first connection.

`directory` contains the certificates and the kubeconfig, separate from those of `make lab`.
"""

import shlex
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.errors import CommandFailed, NotReady
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.permissions import ensure_private_directory
from k8sfromscratch.provisioning.providers.base import Access
from k8sfromscratch.provisioning.shell import run

LOCKED_MAX_S = 60.0
LOCKED_POLL_S = 0.5
_LOCKED = "another Vagrant process is currently reading or modifying"

Variables = Mapping[str, str]
"""Vagrant's environment, which selects its Vagrantfile and the directory of its state."""
ASK_TIMEOUT_S = 300
"""Vagrant needs seconds to load, and much longer while machines without KVM use the processors of this host."""


def dotfile(variables: Variables) -> Path:
    """Returns the directory with Vagrant's state."""
    return directory(variables).parent


def directory(variables: Variables) -> Path:
    """Returns the directory of the cluster on Vagrant's machines: `pki/`, `admin.kubeconfig`, and the state of the
    machines.
    """
    return StateDirectory.of_vagrant(variables).path


def list_running_machines(variables: Variables) -> Mapping[str, Access]:
    return _list_running_machines(tuple(variables.items()))


@cache
def _list_running_machines(pairs: tuple[tuple[str, str], ...]) -> Mapping[str, Access]:
    variables = dict(pairs)
    running = [name for name, state in read_states(variables).items() if state == "running"]
    if not running:
        return {}
    # The known_hosts files need the directory. It does not exist if the machines were started without the hooks.
    ensure_private_directory(directory(variables))
    found = {}
    for name, options in parse_ssh_config(query_vagrant(variables, "ssh-config", *running)).items():
        known_hosts = directory(variables) / f"known_hosts-{name}-{machine_id(variables, name)}"
        key = Path(options["IdentityFile"])
        found[name] = Access(options["HostName"], key, known_hosts, options["User"], int(options["Port"]))
    return found


def read_states(variables: Variables) -> dict[str, str]:
    return parse_states(query_vagrant(variables, "status", "--machine-readable"))


def query_vagrant(variables: Variables, *words: str) -> str:
    """Returns the output of a command of Vagrant that changes nothing.

    Even such a command locks the machines, and fails if another one has locked them. So this function tries again for
    LOCKED_MAX_S. Raises CommandFailed.
    """
    for attempt in repeat(LOCKED_MAX_S, LOCKED_POLL_S):
        try:
            return run(["vagrant", *words], cwd=ROOT, timeout_s=ASK_TIMEOUT_S, env=variables)
        except CommandFailed as error:
            if _LOCKED not in str(error) or attempt.is_last:
                raise
    raise AssertionError("the last attempt returns or raises")


def machine_id(variables: Variables, name: str) -> str:
    """Returns the ID of the machine that currently has this name. Raises NotReady if it does not exist."""
    for file in sorted((dotfile(variables) / "machines" / name).glob("*/id")):
        if text := file.read_text().strip():
            return text
    raise NotReady(f"Vagrant has no machine {name}: run `vagrant up` to create it")


def is_libvirt_machine(variables: Variables, name: str) -> bool:
    """Returns whether vagrant-libvirt created the machine."""
    return (dotfile(variables) / "machines" / name / "libvirt" / "id").exists()


def parse_states(machine_readable: str) -> dict[str, str]:
    """Parses the output of `vagrant status --machine-readable`, lines of `time,machine,type,data`. Returns the state of
    each machine.
    """
    rows = [line.split(",") for line in machine_readable.splitlines()]
    return {row[1]: row[3] for row in rows if len(row) > 3 and row[2] == "state"}


def parse_ssh_config(config: str) -> dict[str, dict[str, str]]:
    """Parses ssh_config. Returns the options of each host. If an option is repeated, the first value counts, as in
    OpenSSH.
    """
    hosts: dict[str, dict[str, str]] = {}
    options: dict[str, str] = {}
    for line in config.splitlines():
        words = shlex.split(line)
        if len(words) < 2:
            continue
        if words[0] == "Host":
            options = hosts.setdefault(words[1], {})
        else:
            options.setdefault(words[0], words[1])
    return hosts
