"""A lab needs only the Debian packages for its type of machine."""

import os
import subprocess
import sys
from collections.abc import Callable

from k8sfromscratch.provisioning.paths import ROOT


def packages(needs: Callable[..., None], target: str, **variables: str) -> set[str]:
    """Returns the packages that `make TARGET` would install."""
    needs("make")
    words = [
        "make",
        "--dry-run",
        "--no-print-directory",
        f"PYTHON={sys.executable}",
        target,
        *(f"{name}={value}" for name, value in variables.items()),
    ]
    # Without the variables of a `make` that runs the tests.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "MAKE", "MFLAGS"))}
    done = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=60, check=True)
    return {
        word
        for line in done.stdout.splitlines()
        if line.startswith("scripts/system-packages")
        for word in line.split()[1:]
    }


def test_a_lab_requires_no_packages_for_other_types_of_machines(needs: Callable[..., None]) -> None:
    nspawn, libvirt, box = (
        packages(needs, "lab", LAB_PROVIDER="nspawn"),
        packages(needs, "lab", LAB_PROVIDER="libvirt"),
        packages(needs, "box"),
    )
    assert "systemd-container" in nspawn and not any("libvirt" in name for name in nspawn)
    assert {"libvirt-daemon-system", "qemu-system-x86"} <= libvirt
    assert "vagrant" not in libvirt, "not every release has it, and such a lab needs none"
    assert {"vagrant", "vagrant-libvirt"} <= box
    assert "mmdebstrap" not in {*nspawn, *libvirt, *box}, "it would use a mirror and keys of its own"
