"""Runs a separate containerd for tests, with its files in one directory, a point-to-point pod network, and two images
that it builds.

Needs root, the programs containerd, ctr, ip, runc and busybox (static), and the reference CNI plugins. `stop` removes
everything that it has created: containers, network namespaces and mounts.
"""

import asyncio
import contextlib
import errno
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from k8sfromscratch.linux.kernel_tables import read_mounts
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.support.runtimes.busybox_image import make_busybox_layer

PROGRAMS = ("containerd", "ctr", "runc", "busybox")
CNI_PLUGINS = "/usr/lib/cni"
OTHER_HANDLER = "other"
PAUSE = "registry.k8s.io/pause:3.10"
BUSYBOX = "docker.io/library/busybox:latest"
START_TIMEOUT_S = 120.0

_CONFIG = """\
version = 2
root = "{base}/root"
state = "{base}/state"
oom_score = 0
[grpc]
  address = "{base}/containerd.sock"
[debug]
  address = "{base}/debug.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "{base}/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{pause}"
  enable_selinux = false
  restrict_oom_score_adj = true
  enable_unprivileged_ports = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{plugins}"
    conf_dir = "{base}/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "overlayfs"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
      [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
        SystemdCgroup = false
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.{other}]
      runtime_type = "io.containerd.runc.v2"
"""

_NETWORK = """\
{{"cniVersion": "0.3.1", "name": "kfs-test", "plugins": [
  {{"type": "ptp", "ipMasq": false, "ipam": {{"type": "host-local", "subnet": "{subnet}", "dataDir": "{base}/ipam"}}}}
]}}
"""


def _claim_subnet() -> tuple[str, socket.socket]:
    """Returns a subnet for pods that no other runtime of this host uses until the socket is closed.

    The routes to the pods are those of the host, so tests that run at the same time need different subnets. The kernel
    frees the name of an abstract socket also if its process is killed. Routes that such a process has left remain.
    """
    routes = subprocess.run(["ip", "route"], check=True, capture_output=True, text=True).stdout
    for prefix in (f"10.213.{number}." for number in range(256)):
        if prefix in routes:
            continue
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0kfs-test-subnet-{prefix}")
        except OSError as error:
            claim.close()
            if error.errno != errno.EADDRINUSE:
                raise
        else:
            return f"{prefix}0/24", claim
    raise RuntimeError("all subnets of 10.213.0.0/16 are in use: `ip route` lists those of killed tests")


def _mount_namespace_directory(name: str) -> None:
    """Makes /run/netns a mount point before a pod has a network namespace there.

    The first `ip netns add` after a boot mounts this directory on itself. If a parallel test does this later, the mounts
    of running pods exist twice, and the runtime can never remove the hidden ones.
    """
    for verb in ("add", "delete"):
        subprocess.run(["ip", "netns", verb, name], check=True)


class PrivateContainerd:
    """Call `start`, use `endpoint`, and call `stop`. `restart` keeps the containers running, as an update of containerd
    does.
    """

    other_handler = OTHER_HANDLER
    """The name of a second configuration of the runtime, for a RuntimeClass."""

    def __init__(self) -> None:
        self.base = Path(tempfile.mkdtemp(prefix="kfs-ctd-"))
        self.base.chmod(0o711)  # the users of pods with a user namespace must reach their root directory
        self.endpoint = f"unix://{self.base}/containerd.sock"
        self.subnet, self._claim = _claim_subnet()
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        _mount_namespace_directory(self.base.name)
        (self.base / "cni").mkdir()
        (self.base / "cni" / "10-test.conflist").write_text(_NETWORK.format(base=self.base, subnet=self.subnet))
        (self.base / "config.toml").write_text(
            _CONFIG.format(base=self.base, pause=PAUSE, plugins=CNI_PLUGINS, other=OTHER_HANDLER)
        )
        self._launch()
        layer = make_busybox_layer(self.base)
        pause = ImageConfig(entrypoint=["/bin/sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1000 & wait; done"])
        for reference, config in ((PAUSE, pause), (BUSYBOX, ImageConfig(cmd=["sh"]))):
            write_archive(self.base / "image.tar", reference, [layer], config)
            self.load_image(self.base / "image.tar")
        with ThreadPoolExecutor(1) as thread:  # the caller's thread may run an event loop
            thread.submit(asyncio.run, self._wait_for_images(PAUSE, BUSYBOX)).result()

    async def _wait_for_images(self, *references: str) -> None:
        """Waits until the CRI server answers and knows the images. That of containerd learns of them by events."""
        runtime = CriRuntime(self.endpoint)
        try:
            async with asyncio.timeout(START_TIMEOUT_S):
                while True:
                    with contextlib.suppress(RuntimeFailure):
                        if all([await runtime.image(reference) for reference in references]):
                            return
                    await asyncio.sleep(0.05)
        finally:
            await runtime.close()

    def load_image(self, archive: Path) -> None:
        self._ctr("images", "import", str(archive))

    def pin_image(self, reference: str) -> None:
        """Marks an image that no registry provides, so that the kubelet does not delete it."""
        self._ctr("images", "label", reference, "io.cri-containerd.pinned=pinned")

    def kill_sandbox(self, sandbox_id: str) -> None:
        """Kills only the process that holds a pod's namespaces."""
        self._ctr("tasks", "kill", "--signal=KILL", sandbox_id)

    def restart(self, while_stopped: Callable[[], object] = lambda: None) -> None:
        self._end()
        while_stopped()
        self._launch()

    def stop(self) -> None:
        try:
            if self._process is not None and self._process.poll() is None:
                asyncio.run(self._remove_pods())
        finally:
            self._end()
            self._delete_files()
            self._claim.close()

    def _delete_files(self) -> None:
        for mount in reversed(read_mounts()):
            if mount.point.startswith(f"{self.base}/"):
                subprocess.run(["umount", "-l", mount.point], check=False)
        shutil.rmtree(self.base, ignore_errors=True)

    async def _remove_pods(self) -> None:
        """Removes the pods through the runtime, which also removes their networks."""
        runtime = CriRuntime(self.endpoint)
        try:
            for _, sandbox in await runtime.list_sandboxes():
                await runtime.stop_sandbox(sandbox.id)
                try:
                    await runtime.remove_sandbox(sandbox.id)
                except RuntimeFailure:  # a kubelet that still runs removes one of its containers at the same time
                    await asyncio.sleep(1)
                    await runtime.remove_sandbox(sandbox.id)
        finally:
            await runtime.close()

    @property
    def keeps_exit_codes(self) -> bool:
        """Whether the runtime knows the exit code of a container that ended during `restart`. See `tests/findings/`."""
        return " 1.6." in subprocess.run(["containerd", "--version"], check=True, capture_output=True, text=True).stdout

    @property
    def log(self) -> str:
        return (self.base / "log").read_text()

    def _launch(self) -> None:
        environment = {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        with (self.base / "log").open("ab") as output:
            self._process = subprocess.Popen(
                ["containerd", "--config", f"{self.base}/config.toml"], stdout=output, stderr=output, env=environment
            )
        deadline = time.monotonic() + START_TIMEOUT_S
        pause = 0.05
        while subprocess.run([*self._ctr_words(), "version"], check=False, capture_output=True).returncode != 0:
            if time.monotonic() > deadline or self._process.poll() is not None:
                raise RuntimeError(f"containerd did not start:\n{self.log[-2000:]}")
            time.sleep(pause)

    def _end(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait(timeout=START_TIMEOUT_S)
            self._process = None

    def _ctr_words(self) -> list[str]:
        return ["ctr", "--address", f"{self.base}/containerd.sock", "--namespace", "k8s.io"]

    def _ctr(self, *words: str) -> None:
        subprocess.run([*self._ctr_words(), *words], check=True, capture_output=True)
