"""What backups, restores and bug reports do on machines: run `etcd_tool`, copy large files, and set data aside.

Files travel as base64 in the input and output of root's commands. pyinfra's own transfer would leave a copy that all
users can read if it needs sudo.
"""

import base64
import gzip
import json
import shlex
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, Any

from pyinfra.api import Host
from pyinfra.context import host, inventory, state

from k8sfromscratch.components.backup import config
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.roles.lib.cluster import is_absent, masters, node_of, nodes
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.etcd_members import DATA
from k8sfromscratch.roles.lib.remote import StepFailed, once, run_on
from k8sfromscratch.roles.lib.role import select_defaults
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY

UNFINISHED = f"{DATA}/restore-unfinished"
EXTERNAL_ETCD = "/etc/kubernetes/external-etcd"
"""It exists on a master whose apiserver uses an external etcd."""
FIXED_SETTINGS = ("pod_cidr", "service_cidr", "cluster_domain")
DEFAULTS = select_defaults(
    "admin_kubeconfig", "backups", "cluster_name", "external_etcd", "pki_directory", *FIXED_SETTINGS
)
"""The data that the deploys of this package read."""
CHUNK_MIB = 4
TRANSFER_S = 1800
_TOOL = Path(config.__file__).with_name("etcd_tool.py")


def run_task(name: str, function: Callable[[], None]) -> None:
    """Runs the function once for all hosts. It can raise StepFailed, LabError, and OSError for this host's files."""

    def run() -> None:
        try:
            function()
        except LabError as error:
            raise StepFailed(str(error)) from error
        except OSError as error:
            raise StepFailed(f"this host: {error}") from error

    once(name=name, function=run)


def list_connected(group: str = "") -> list[Host]:
    found = [each for each in inventory if each in state.active_hosts and not is_absent(each)]
    return [each for each in found if not group or group in each.groups]


def describe_cluster() -> dict[str, Any]:
    """Returns the fields of a backup's manifest that come from the inventory."""
    return {
        "cluster": host.data.cluster_name,
        "settings": {name: host.data.get(name) for name in FIXED_SETTINGS},
        "masters": {node.name: node.address for node in masters()},
        "workers": {node.name: node.address for node in nodes() if node not in masters()},
    }


def read_cluster_file() -> str:
    """Returns the text of the file in the host data `cluster_file`, or "" if the inventory has no such data."""
    return Path(host.data.cluster_file).read_text() if host.data.get("cluster_file") else ""


def run_etcd_tool(machine: Host, *words: str, stdin: str = "") -> Any:
    """Returns the JSON that `components.backup.etcd_tool` prints. Raises StepFailed."""
    command = shlex.join((PYTHON, "-P", "-c", _TOOL.read_text(), *words))
    return json.loads(run_on(machine, command, stdin=stdin, timeout_s=TRANSFER_S).stdout)


def read_text(machine: Host, path: str) -> str:
    """Returns the text of a file, or "" if it does not exist. Raises StepFailed."""
    return run_on(machine, f"if [ -e {shlex.quote(path)} ]; then cat {shlex.quote(path)}; fi").stdout


def download(machine: Host, path: str, output: IO[bytes]) -> None:
    """Raises StepFailed, OSError."""
    size = int(run_on(machine, f"stat -c %s {shlex.quote(path)}").stdout)
    for start in range(0, size, CHUNK_MIB * 2**20):
        read = f"dd if={shlex.quote(path)} bs=1M skip={start // 2**20} count={CHUNK_MIB} status=none"
        chunk = gzip.decompress(base64.b64decode(run_on(machine, f"{read} | gzip -1 | base64 -w 8000").stdout))
        if len(chunk) != min(size - start, CHUNK_MIB * 2**20):
            raise StepFailed(f"{node_of(machine).name}: {path} changed while it was read: run the command again")
        output.write(chunk)


def upload(machine: Host, file: Path, path: str) -> None:
    """Appends the file to `path`, whose directory must be private. Raises StepFailed, OSError."""
    with file.open("rb") as source:
        while chunk := source.read(CHUNK_MIB * 2**20):
            run_on(machine, f"base64 -d >> {shlex.quote(path)}", stdin=base64.b64encode(chunk).decode())


def build_removal(names: Sequence[str], *, stopped: Sequence[str] = ()) -> str:
    """Returns the command that stops and deletes our units `names`, and only stops the units `stopped`."""

    def select(units: Sequence[str]) -> str:
        return f"$(grep -ls KFS_INPUTS {' '.join(f'{name}.service' for name in units)})" if units else ""

    return (
        f'cd {UNIT_DIRECTORY}; gone="{select(names)}"; all="$gone{" " if stopped else ""}{select(stopped)}";'
        ' if [ -n "$gone" ]; then systemctl --quiet --no-reload disable $gone || exit; fi;'
        ' if [ -n "${all# }" ]; then systemctl stop $all || exit; fi;'
        ' if [ -n "$gone" ]; then rm $gone && sync . && systemctl daemon-reload; fi'
    )


def build_data_move(aside: str) -> str:
    """Returns the command that moves the data of a stopped member into the folder `aside` of its directory."""
    return build_move([f"{DATA}/db", f"{DATA}/wal"], f"{DATA}/{aside}")


def build_move(paths: Sequence[str], folder: str) -> str:
    move = f"mkdir -p -m 700 {folder} && mv --backup=numbered $p {folder}/ || exit"
    return f"for p in {' '.join(paths)}; do if [ -e $p ]; then {move}; fi; done"
