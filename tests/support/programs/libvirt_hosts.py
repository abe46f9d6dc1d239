"""Real libvirt daemons that stand for hosts. Each has its own network, processes and files, which end with it."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from k8sfromscratch.provisioning.providers import node_image
from k8sfromscratch.provisioning.shell import run

BRIDGE = "br0"
IMAGES = "var/lib/libvirt/images"
_QEMU_SETTINGS = """user = "root"
group = "root"
security_driver = "none"
stdio_handler = "file"
cgroup_controllers = []
namespaces = []
"""
_BOOT = f"""set -e
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
rm -rf run
for path in run/libvirt etc/libvirt var/lib/libvirt var/log/libvirt var/cache/libvirt; do
    mkdir -p $path /$path
    mount --bind $path /$path
done
ip link set lo up
ip link add {BRIDGE} up type bridge
libvirtd --daemon
virsh --connect qemu:///system uri
sleep infinity
"""
_SSHD = """set -e
cd "$1"
ssh-keygen -q -N '' -t ed25519 -f key
mkdir /run/sshd
mount --bind "$2/etc/passwd" /etc/passwd
mount --bind "$2/etc/shadow" /etc/shadow
LD_PRELOAD=$(echo "$2"/usr/lib/*/libwrap.so.0) "$2/usr/sbin/sshd" -f /dev/null -h "$1/key" \\
    -o "AuthorizedKeysFile=$1/key.pub" -o StrictModes=no
"""


@dataclass
class LibvirtHost:
    name: str
    directory: Path
    _process: subprocess.Popen[str] = field(init=False)

    @property
    def socket(self) -> Path:
        return self.directory / f"{self.name}.sock"

    @property
    def uri(self) -> str:
        return f"qemu+unix:///system?socket={self.socket}"

    @property
    def pid(self) -> int:
        """The first process in the host's namespaces."""
        return int(Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text())

    def boot(self) -> None:
        namespaces = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
        command = ["setpriv", "--pdeathsig", "KILL", *namespaces, "bash", "-c", f"{_BOOT}exit"]
        self._process = subprocess.Popen(command, cwd=self.directory, stdout=subprocess.PIPE, text=True)
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == "qemu:///system\n"

    def power_off(self) -> None:
        with self._process:
            if self._process.poll() is None:
                os.kill(self.pid, signal.SIGKILL)

    def run(self, *command: str | Path) -> str:
        return run(["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", *command])

    def virsh(self, *words: str | Path) -> str:
        return run(["virsh", "--connect", self.uri, *words])

    def list_objects(self) -> set[str]:
        """Returns `KIND/NAME` for all domains, networks and pools, and the names of all volumes."""
        commands = {"domain": "list", "network": "net-list", "pool": "pool-list"}
        found = {
            f"{kind}/{name}" for kind, each in commands.items() for name in self.virsh(each, "--all", "--name").split()
        }
        return found | {file.name for file in (self.directory / IMAGES).glob("*/*")}

    def plug_into(self, switch: str) -> None:
        """Connects the host's bridge to one of this machine."""
        cable = ("type", "veth", "peer", "name", "eth0", "netns", str(self.pid))
        run(["ip", "link", "add", f"{switch}-{self.name}", "up", "master", switch, *cable])
        self.run("ip", "link", "set", "eth0", "up", "master", BRIDGE)

    def serve_ssh(self, address: str) -> str:
        """Starts the sshd of the lab's node image. Returns a URI with `qemu+ssh`, which needs no files of the user."""
        self.run("ip", "address", "add", f"{address}/24", "dev", BRIDGE)
        self.run("sh", "-c", _SSHD, "sh", self.directory, node_image.ensure("bookworm", "containerd"))
        (known := self.directory / "known_hosts").write_text(f"{address} {(self.directory / 'key.pub').read_text()}")
        (ssh := self.directory / "ssh").write_text(f'#!/bin/sh\nexec ssh -oUserKnownHostsFile={known} "$@"\n')
        ssh.chmod(0o755)
        return f"qemu+ssh://root@{address}/system?command={ssh}&keyfile={self.directory}/key"


@contextmanager
def run_host(name: str) -> Iterator[LibvirtHost]:
    with tempfile.TemporaryDirectory(prefix="kfs-libvirt-", dir="/var/tmp") as folder:
        host = LibvirtHost(name, Path(folder))
        for path in (IMAGES, "etc/libvirt"):
            (host.directory / path).mkdir(parents=True)
        (host.directory / "etc/libvirt/qemu.conf").write_text(_QEMU_SETTINGS)
        (host.directory / "etc/libvirt/libvirtd.conf").write_text('auth_unix_rw = "none"\n')
        host.socket.symlink_to("run/libvirt/libvirt-sock")
        try:
            host.boot()
            yield host
        finally:
            host.power_off()
