"""A host can have /dev/kvm although its guests do not boot."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.providers.libvirt.kvm import QEMU, is_kvm_working

FLAGS = {"proc/cpuinfo": "flags\t\t: fpu vmx sse\n"}
TESTABLE = FLAGS | {"dev/kvm": "", "boot/vmlinuz-6.1": ""}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (FLAGS, False),
        (FLAGS | {"dev/kvm": ""}, True),
        ({"proc/cpuinfo": "flags\t\t: fpu sse\n", "dev/kvm": ""}, False),
        (TESTABLE | {QEMU: "#!/bin/sh\necho Probing EDD"}, False),
        (TESTABLE | {QEMU: "#!/bin/sh\necho Linux version 6.1"}, True),
    ],
)
def test_a_guest_decides_if_one_can_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, str], expected: bool
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    assert is_kvm_working(tmp_path, tmp_path / "cache") is expected
