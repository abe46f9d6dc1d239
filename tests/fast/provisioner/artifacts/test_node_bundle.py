"""Layers of the node bundle are built from a mirror, stay the same until an update, and are installed completely or not."""

import json
import subprocess
import tarfile
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import debian, debian_lock, node_bundle
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.package_changes import describe_changes, describe_downgrades
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.operations.node_bundle import IntactLayers, build_unpack_commands
from tests.support.checks.error_codes import naming
from tests.support.provisioner.artifacts.debian import Mirror
from tests.support.provisioner.artifacts.debian import mirror as mirror

RECIPE = "{packages: [tool], keep: [usr/bin, usr/lib, usr/share/lua], scripts: {bin/run: 'exec {root}/usr/bin/tool'}}"
FIX = {"Package: libc\nVersion: 1+deb12u2": {"lib/libc.so": b"fixed again"}}


@pytest.fixture
def layer(mirror: Mirror, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Layer:
    for name, path in {"RECIPES": ".", "DIRECTORY": "records", "SHIPPED": "shipped", "LAYERS": "layers"}.items():
        monkeypatch.setattr(node_bundle, name, tmp_path / path)
    monkeypatch.setattr(node_bundle, "cache_lock", partial(cache_lock, directory=tmp_path))
    monkeypatch.setattr(node_bundle, "open_archive", debian.Archive)
    monkeypatch.setattr(debian_lock, "LOCK", tmp_path / "lock")
    (tmp_path / "a.yaml").write_text(RECIPE)
    debian_lock.LOCK.write_text('{"a": {"libc": "1"}}')
    return node_bundle.ensure("a", "arm64")


def install(layer: Layer, archive: bytes) -> bool:
    upload = layer.archive.with_name("upload")
    upload.write_bytes(archive)
    commands = " && ".join(build_unpack_commands(layer, str(upload)))
    return subprocess.run(["sh", "-c", commands], capture_output=True, check=False).returncode == 0


def is_intact(layer: Layer) -> bool:
    return subprocess.check_output(["sh", "-c", IntactLayers().command([layer.root])], text=True) == f"{layer.root}\n"


def test_a_layer_names_its_packages_and_their_date(layer: Layer) -> None:
    with tarfile.open(layer.archive) as tar:
        assert json.load(tar.extractfile("contents.json")) == {"date": "2027-01-02", "packages": [*layer.packages]}
        assert tar.extractfile("bin/run").read().decode() == f"#!/bin/sh\nexec {layer.root}/usr/bin/tool\n"
        assert "usr/share/doc/tool" not in tar.getnames()


def test_only_an_update_brings_a_fix(layer: Layer, mirror: Mirror) -> None:
    assert [*node_bundle.update()] == [("arm64", layer, layer)]
    mirror.publish("-security", FIX)
    assert node_bundle.ensure("a", "arm64") == layer
    ((_, earlier, later),) = node_bundle.update()
    assert earlier == layer and later.root != layer.root and node_bundle.ensure("a", "arm64") == later
    assert describe_changes(earlier.packages, later.packages) == ["libc 1+deb12u1 to 1+deb12u2"]
    assert describe_downgrades(earlier.packages, later.packages) == []
    assert describe_downgrades([*later.packages, "damaged"], earlier.packages) == ["libc 1+deb12u2 to 1+deb12u1"]


def test_a_new_lock_needs_a_mirror_that_has_the_fix(layer: Layer, mirror: Mirror) -> None:
    debian_lock.LOCK.write_text('{"a": {"libc": "1+deb12u2"}}')
    with pytest.raises(ProvisioningError, match=naming(Code.MIRROR_OUTDATED, "libc")):
        node_bundle.ensure("a", "arm64")
    mirror.publish("-security", FIX)
    assert node_bundle.ensure("a", "arm64").root != layer.root


def test_a_damaged_archive_leaves_nothing(layer: Layer) -> None:
    content = layer.archive.read_bytes()
    assert not install(layer, content[:-20])
    assert list(Path(layer.root).parent.iterdir()) == [] and not is_intact(layer)
    assert install(layer, content) and is_intact(layer)
    assert not install(layer, content[:-20]) and is_intact(layer)


def test_a_deleted_file_is_noticed_and_repaired(layer: Layer) -> None:
    install(layer, layer.archive.read_bytes())
    subprocess.run(["find", layer.root, "-exec", "touch", "--date=yesterday", "{}", "+"], check=True)
    assert is_intact(layer)
    Path(layer.root, "usr/bin/tool").unlink()
    assert not is_intact(layer)
    assert install(layer, layer.archive.read_bytes()) and Path(layer.root, "usr/bin/tool").exists()
