"""Finds out whether KVM works on this host. On some hosts /dev/kvm exists, but a guest's kernel hangs before its first line.

The lab uses KVM if a test guest boots with it. If it cannot run this test, the processor's flags decide. Remote hosts
use KVM if their libvirt offers it. Without KVM, QEMU emulates the processor, and everything is about ten times slower.
The lab therefore waits longer for all virtual machines, also with KVM: six times for health checks and for leases of
leaders, and 80 seconds until a silent node counts as lost. QEMU emulates one processor more efficiently than two. A
master needs a whole core while it starts. With less, its controllers can lose their leases again and again.
"""

import os
import re
import subprocess
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import is_installed

QEMU = "qemu-system-x86_64"
TRIAL_S = 20
"""If KVM works, a kernel without a disk prints its messages and ends immediately."""


def is_kvm_working(root: Path = Path("/"), cache: Path = CACHE_DIR) -> bool:
    """Returns whether a test guest prints its kernel's first line. The result is cached until this host reboots.

    If this user cannot run the guest, the processor's flags decide. libvirt runs its guests as another user.
    """
    if not (device := root / "dev/kvm").exists():
        return False
    cache_file = cache / "kvm" / Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    if cache_file.exists():
        return cache_file.read_text() == "yes"
    kernels = [
        kernel for kernel in (*cache.glob("box/*/vmlinuz"), *root.glob("boot/vmlinuz-*")) if os.access(kernel, os.R_OK)
    ]
    if not (kernels and is_installed(QEMU) and os.access(device, os.R_OK | os.W_OK)):
        return bool(re.search(r"^flags.* (vmx|svm)\b", (root / "proc/cpuinfo").read_text(), re.MULTILINE))
    is_working = b"Linux version" in _boot(kernels[0])
    with suppress(PermissionError):  # if the cache belongs to another user, the next run tests again
        cache_file.parent.mkdir(parents=True, exist_ok=True)
        for other in cache_file.parent.iterdir():
            other.unlink(missing_ok=True)
        cache_file.write_text("yes" if is_working else "no")
    return is_working


def _boot(kernel: Path) -> bytes:
    command = [QEMU, "-machine", "q35,accel=kvm", "-cpu", "host", "-m", "256"]
    command += ["-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio"]
    command += ["-kernel", str(kernel), "-append", "console=ttyS0 earlyprintk=serial panic=-1"]
    try:
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=TRIAL_S, check=False
        ).stdout
    except subprocess.TimeoutExpired as error:
        return error.stdout or b""
