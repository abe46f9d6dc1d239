"""An image with busybox, and a function that runs `kfs run`."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.support.runtimes.busybox_image import make_busybox_layer

Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="session")
def store(needs, tmp_path_factory) -> Path:
    """The directory of the images and containers. It contains the images `box`, and `plain` without an entry point."""
    needs("busybox", root=True)
    base = tmp_path_factory.mktemp("containers")
    config = ImageConfig(entrypoint=["/bin/sh", "-c"], cmd=["echo $GREETING"], env={"GREETING": "hello"})
    layer = make_busybox_layer(base)
    write_archive(base / "image.tar", "docker.io/library/box:latest", [layer], config)
    write_archive(base / "plain.tar", "docker.io/library/plain:latest", [layer], ImageConfig())
    ImageStore(base / "root").load_archive(base / "plain.tar")
    assert run_command(base, base / "image.tar").stdout == "hello\n"
    return base


def command(store: Path, *words: object) -> list[str]:
    # With -P, Python loads no module from the working directory, like for the installed command.
    program = (sys.executable, "-P", "-m", "k8sfromscratch.cli")
    return [*program, "run", f"--root={store / 'root'}", *map(str, words)]


def run_command(store: Path, *words: object, **options) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command(store, *words), capture_output=True, text=True, check=False, timeout=60, **options)


@pytest.fixture
def run(store: Path) -> Run:
    """Runs `kfs run` with these arguments. The container must leave nothing behind."""

    def call(*words: object, **options) -> subprocess.CompletedProcess[str]:
        done = run_command(store, *words, **options)
        assert os.listdir(store / "root" / "runs") == []
        return done

    return call
