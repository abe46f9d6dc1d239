"""Builds a small image with busybox for tests of container runtimes."""

import shutil
import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.artifacts.oci import Layer, make_layer


def make_busybox_layer(base: Path) -> Layer:
    """Builds a layer with all commands of busybox in a directory. Needs the program busybox (static)."""
    tree = base / "tree"
    for directory in ("bin", "tmp", "proc", "sys", "dev", "etc"):
        (tree / directory).mkdir(parents=True)
    busybox = shutil.which("busybox")
    assert busybox is not None
    shutil.copy(busybox, tree / "bin" / "busybox")
    for name in subprocess.run([busybox, "--list"], check=True, capture_output=True, text=True).stdout.split():
        if name != "busybox":
            (tree / "bin" / name).symlink_to("/bin/busybox")
    return make_layer(tree, base / "layer.tar.gz")
