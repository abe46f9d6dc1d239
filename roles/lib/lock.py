"""A lock on the machines, which keeps two deployments apart, also those from different control hosts.

The file /run/k8sfromscratch.lock names the holder and the process that serves its connection: the SSH server's process
for this login, or pyinfra itself with `@local`. The lock is held as long as this process runs. It therefore ends with
the deployment, however that ends, and needs no second connection and no time limit. After a network failure the SSH
server's process can remain, so the error names it.

The first machine is locked before the others, so that one of two simultaneous deployments gets all locks.
"""

import getpass
import os
import shlex
import socket
import threading
import time
from functools import cache

import gevent
from pyinfra.api import DeployError, Host
from pyinfra.context import inventory, state

from k8sfromscratch.roles.lib.cluster import is_absent
from k8sfromscratch.roles.lib.host_data import complete_host_data
from k8sfromscratch.roles.lib.plan import is_dry_run, note
from k8sfromscratch.roles.lib.remote import run_on

FILE = "/run/k8sfromscratch.lock"
WAIT_S = 2
"""The SSH server needs a moment to notice that the previous deployment has ended."""

_SCRIPT = r"""
file=$1 holder=$2 own=$3 tries=$4
# Prints the start time of a living process, because process IDs are used again.
started() { read -r stat 2>/dev/null </proc/$1/stat && set -- ${stat##*) } && [ $1 != Z ] && echo ${20}; }
if [ -z "$own" ]; then
    own=$$
    while [ $own -gt 1 ]; do
        read -r name </proc/$own/comm
        case $name in sshd*|dropbear) break;; esac
        read -r stat </proc/$own/stat; set -- ${stat##*) }; own=$2
    done
fi
if [ -n "$holder" ]; then
    [ $own -gt 1 ] || { echo unsupported; exit; }
    umask 077; exec 9>>"$file"; flock 9 || exit
fi
while read -r pid since other 2>/dev/null <"$file" && [ $pid != $own ] && [ "$(started $pid)" = "$since" ]; do
    [ $((tries -= 1)) -gt 0 ] || { echo held $pid "$other"; exit; }
    sleep 0.1
done
[ -z "$holder" ] || echo $own $(started $own) "$holder" >"$file"
echo free
"""
_LOCK = threading.Lock()


def hold_lock() -> None:
    """Locks all connected machines until this process ends. The first host's call does the work, and the others wait.

    Raises DeployError if another deployment holds a lock. A dry run locks nothing, and names the holder in its plan.
    """
    complete_host_data()
    with _LOCK:
        problem = _lock_all()
    if problem:
        raise DeployError(problem)


def build_lock_command(holder: str, *, process: int | None = None, file: str = FILE) -> str:
    """Returns the command that locks a machine for `process`, by default the SSH server's. Without `holder`, the
    command only reads. It prints `free`, `held PID HOLDER`, or `unsupported` if it finds no SSH server's process.
    """
    return shlex.join(("sh", "-c", _SCRIPT, "lock", file, holder, str(process or ""), str(WAIT_S * 10)))


@cache
def _lock_all() -> str:
    since = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime())
    holder = "" if is_dry_run() else f"{_get_user()}@{socket.gethostname()} (process {os.getpid()}, since {since})"
    machines = [each for each in inventory if each in state.active_hosts and not is_absent(each)]
    machines.sort(key=lambda each: ("masters" not in each.groups, each.data.node_name))
    for part in (machines[:1], machines[1:]):
        answers = [greenlet.get() for greenlet in [gevent.spawn(_lock, each, holder) for each in part]]
        if problem := next(filter(None, answers), ""):
            if holder:
                return problem
            note(problem)
            break
    return ""


def _get_user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # a container's user may have no name
        return str(os.getuid())


def _lock(machine: Host, holder: str) -> str:
    """Returns the problem, or "". A machine on which root's commands fail cannot be changed either, and the preflight
    explains why.
    """
    process = os.getpid() if machine.name == "@local" else None
    result = run_on(machine, build_lock_command(holder, process=process), timeout_s=30, check=False)
    match result.stdout.rpartition("\n")[2].split(" ", 2):
        case ["held", pid, other]:
            return (
                f"another deployment has locked {machine.data.node_name}: {other}. Wait until it has ended. If its host"
                f" has crashed or lost the network, run `kill {pid}` on {machine.data.node_name}"
            )
        case ["unsupported"]:
            return f"{machine.name} cannot be locked: only SSH and @local are supported"
        case ["free"]:
            return ""
    if run_on(machine, '[ "$(id -u)" = 0 ]', timeout_s=30, check=False).succeeded:
        return f"{machine.name} cannot be locked: {result.stderr}"
    return ""
