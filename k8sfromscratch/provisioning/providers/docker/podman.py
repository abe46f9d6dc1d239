"""Provider of machines as Podman's containers. It is that for Docker, because Podman serves the same API.

CONTAINER_HOST, or the socket of `podman machine` or of podman.socket ─► the API
otherwise, as root: `podman system service`, as long as this process runs ─┘
"""

import atexit
import os
import platform
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from functools import cache, cached_property
from pathlib import Path

from docker import DockerClient

from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import MissingTool, SpecError
from k8sfromscratch.provisioning.providers.base import Part
from k8sfromscratch.provisioning.providers.docker import daemon
from k8sfromscratch.provisioning.providers.docker.provider import SYSTEMD_OPTIONS, DockerProvider
from k8sfromscratch.provisioning.providers.docker.store import DockerStore
from k8sfromscratch.provisioning.shell import require_programs, run

SYSTEM_SOCKET = Path("/run/podman/podman.sock")
SERVE = 'exec 3<&0; (cat <&3; kill $$) & exec podman system service --time=0 "$0" </dev/null 3<&-'
"""The service ends when its input does, so also if this process is killed."""
START_S = 60
POLL_S = 0.05


class PodmanStore(DockerStore):
    def export_parts(self, directory: Path) -> Iterator[Part]:
        raise SpecError(
            "snapshots of podman machines cannot be exported: use `kfs cluster backup` to move the cluster's objects",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )


class PodmanProvider(DockerProvider):
    # Podman 4.3 ignores `device_cgroup_rules`, without which no privileged pod starts.
    container_options = SYSTEMD_OPTIONS | {"privileged": True, "cap_add": [], "cap_drop": []}
    store_class = PodmanStore

    @cached_property
    def client(self) -> DockerClient:
        return daemon.connect(find_url())


@cache
def find_url() -> str:
    """Returns the address of the API of a Podman that runs as root. Raises ProvisioningError."""
    if url := os.environ.get("CONTAINER_HOST"):
        return url
    require_programs({"podman": "podman"})
    if platform.system() != "Linux":
        return (
            f"unix://{run(['podman', 'machine', 'inspect', '--format={{.ConnectionInfo.PodmanSocket.Path}}']).strip()}"
        )
    if _is_listening(SYSTEM_SOCKET):
        return f"unix://{SYSTEM_SOCKET}"
    if os.geteuid() != 0:
        raise MissingTool(daemon.describe_rootless("Podman"))
    return f"unix://{_start_service()}"


def _start_service() -> Path:
    """Returns its socket. The machines outlive the service."""
    folder = Path(tempfile.mkdtemp(prefix="kfs-podman-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    path = folder / "socket"
    with (folder / "log").open("w") as log:
        command = ["sh", "-c", SERVE, f"unix://{path}"]
        service = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True)
    atexit.register(service.communicate)
    for _ in repeat(START_S, POLL_S):
        if _is_listening(path):
            return path
        if service.poll() is not None:
            break
    raise MissingTool(f"`podman system service` does not start: {(folder / 'log').read_text().strip()}")


def _is_listening(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as connection:
        return connection.connect_ex(str(path)) == 0
