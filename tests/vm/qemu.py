"""Runs a virtual machine as a child process: QEMU without KVM, with SSH through a port on loopback.

The machine's console shows when systemd has started it. The disk is a temporary layer over the box's disk.
"""

import re
import shlex
import signal
import socket
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.providers.libvirt import box, emulation
from k8sfromscratch.provisioning.providers.libvirt.box import Box

BOOT_TIMEOUT_S = 600
PORTS = range(21600, 21700)
HOST_ADDRESS = "10.0.2.2"
"""The address at which a guest reaches the loopback address of this host."""
ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


def run_ssh(directory: Path, address: str, command: str) -> str:
    """Runs a shell command as root on a machine of a lab, whose keys are in `directory`. Returns its output."""
    options = [
        f"-oUserKnownHostsFile={directory}/known_hosts",
        "-oStrictHostKeyChecking=yes",
        "-oBatchMode=yes",
        "-oLogLevel=ERROR",
        f"-i{directory}/id_ed25519",
    ]
    done = subprocess.run(
        ["ssh", *options, f"root@{address}", command],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


class VirtualMachine:
    def __init__(self, made: Box, port: int, known_hosts: Path, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self.key, self.port, self.known_hosts = made.key, port, known_hosts

    def environment(self) -> dict[str, str]:
        """Environment variables for `base_and_runtime/inventory.py`."""
        return {
            "VM_SSH_PORT": str(self.port),
            "VM_SSH_USER": box.USER,
            "VM_SSH_KEY": str(self.key),
            "VM_KNOWN_HOSTS": str(self.known_hosts),
        }

    def build_argv(self) -> list[str]:
        """Returns ssh's command line without a command."""
        options = [
            f"-oUserKnownHostsFile={self.known_hosts}",
            "-oStrictHostKeyChecking=accept-new",
            "-oBatchMode=yes",
            "-oLogLevel=ERROR",
        ]
        return ["ssh", *options, f"-p{self.port}", f"-i{self.key}", f"{box.USER}@127.0.0.1"]

    def ssh(self, command: str, *, stdin: str = "", timeout_s: float = 180) -> str:
        """Runs a shell command as root. Returns its output. The test fails if the command fails."""
        argv = [*self.build_argv(), f"sudo sh -c {shlex.quote(command)}"]
        done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=timeout_s, check=False)
        if done.returncode != 0:
            pytest.fail(f"{command} ended with {done.returncode}:\n{done.stderr}{done.stdout}", pytrace=False)
        return done.stdout

    def shut_down(self) -> None:
        """Reboots the machine, which ends QEMU."""
        self.ssh("systemd-run --on-active=2 systemctl reboot")
        self._process.wait(BOOT_TIMEOUT_S)


@contextmanager
def running(made: Box, directory: Path, memory_mb: int = 2048, options: Sequence[str] = ()) -> Iterator[VirtualMachine]:
    """Runs a machine while the block runs, which starts when SSH responds. `options` are further ones of QEMU.

    A later call with the same directory boots the same disk again.
    """
    disk = directory / "disk.qcow2"
    if not disk.exists():
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", made.disk, disk], check=True)
    port = _free_port()
    argv = [
        *(
            "qemu-system-x86_64",
            "-machine",
            "q35,accel=tcg",
            "-cpu",
            emulation.CPU,
            "-m",
            str(memory_mb),
            "-nodefaults",
            "-no-reboot",
        ),
        *("-display", "none", "-serial", "stdio", "-kernel", made.kernel, "-initrd", made.initrd),
        *("-append", f"{box.get_kernel_options('qemu')} systemd.show_status=1"),
        *("-drive", f"file={disk},if=virtio,cache=unsafe", "-device", "virtio-rng-pci"),
        *("-netdev", f"user,id=net,hostfwd=tcp:127.0.0.1:{port}-:22", "-device", "virtio-net-pci,netdev=net"),
        *options,
    ]
    up = threading.Event()
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        console = directory / "console"
        reader = threading.Thread(target=_read_console, args=(process, console, up))
        reader.start()
        try:
            up.wait(BOOT_TIMEOUT_S)
            if process.poll() is not None or not up.is_set():
                pytest.fail(
                    f"the virtual machine did not come up; its console ends:\n{console.read_text()[-3000:]}",
                    pytrace=False,
                )
            yield VirtualMachine(made, port, directory / "known_hosts", process)
        finally:
            process.send_signal(signal.SIGTERM)
            process.wait(30)
            reader.join(30)


def _read_console(process: subprocess.Popen[bytes], console: Path, up: threading.Event) -> None:
    assert process.stdout is not None
    with console.open("w") as file:
        for line in process.stdout:
            text = ESCAPES.sub("", line.decode(errors="replace"))
            file.write(text)
            file.flush()
            if "Started ssh.service" in text:
                up.set()
    up.set()


def _free_port() -> int:
    for port in PORTS:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port
    raise OSError(f"no free port in {PORTS}")
