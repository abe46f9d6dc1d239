"""The catalog of snapshots, exported files, and what changes if a snapshot is restored elsewhere."""

import platform
import random
import zipfile
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.nspawn.provider import NspawnProvider
from k8sfromscratch.provisioning.providers.snapshots import archive
from k8sfromscratch.provisioning.providers.snapshots.catalog import (
    Catalog,
    Description,
    Snapshot,
    check_name,
    create_uid,
)
from k8sfromscratch.provisioning.providers.snapshots.operations import build_target, move_kubeconfig
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for
from tests.support.checks.error_codes import naming

DISK = random.Random(1).randbytes(100_000)


def describe(**settings: str) -> Description:
    now = datetime.now(UTC)
    return Description(
        uid=create_uid(), name="a", created=now, version="1", architecture="x86_64", settings=settings, has_dns=True
    )


@pytest.fixture
def snapshot(tmp_path: Path) -> Snapshot:
    snapshot = Catalog(tmp_path / "kfs").begin(describe())
    (snapshot.directory / "state" / "pki").mkdir(parents=True)
    (snapshot.directory / "state" / "pki" / "ca.key").write_text("key")
    return snapshot


def extract(file: Path) -> dict[str, bytes]:
    parts: dict[str, bytes] = {}
    archive.extract(file, file.parent / "out", lambda name, chunks: parts.update({name: b"".join(chunks)}))
    return parts


def test_a_snapshot_replaces_another_only_when_it_is_complete(tmp_path: Path) -> None:
    catalog = Catalog(tmp_path / "kfs")
    first = catalog.begin(describe())
    catalog.finish(first, "a")
    second = catalog.begin(describe())
    assert (catalog.list_snapshots(), catalog.list_leftovers()) == ({"a": first}, [second.directory])
    catalog.finish(second, "a")
    assert (catalog.get("a"), catalog.list_leftovers()) == (second, [first.directory])
    with pytest.raises(ProvisioningError, match=naming(Code.SNAPSHOT_NOT_FOUND, "it has a")):
        catalog.get("b")
    assert catalog.directory.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("name", ["", "..", ".data", "a/b", "a\n", "a" * 64])
def test_a_name_cannot_be_a_path(name: str) -> None:
    with pytest.raises(ProvisioningError, match=naming(Code.INVALID_ARGUMENTS)):
        check_name(name)


def test_an_exported_file_is_private_and_contains_everything(snapshot: Snapshot, tmp_path: Path) -> None:
    archive.write(file := tmp_path / "file", snapshot, [("disk", [DISK, DISK]), ("empty", [])])
    assert file.stat().st_mode & 0o077 == 0
    assert file.stat().st_size < 1.1 * len(DISK)
    assert archive.read_description(file) == snapshot.description
    assert extract(file) == {"disk": DISK * 2, "empty": b""}
    key = tmp_path / "out" / "state" / "pki" / "ca.key"
    assert (key.read_text(), key.stat().st_mode & 0o077) == ("key", 0)


def test_a_failed_export_keeps_the_previous_file(snapshot: Snapshot, tmp_path: Path) -> None:
    def fail() -> Iterator[bytes]:
        yield DISK
        raise ProvisioningError("tar failed")

    (file := tmp_path / "file").write_text("previous")
    with pytest.raises(ProvisioningError, match="tar failed"):
        archive.write(file, snapshot, [("disk", fail())])
    assert file.read_text() == "previous"
    assert {path.name for path in tmp_path.iterdir()} == {"file", "kfs"}


@pytest.mark.parametrize("damage", ["cut", "flipped", "outside"])
def test_a_damaged_file_is_rejected(snapshot: Snapshot, tmp_path: Path, damage: str) -> None:
    archive.write(file := tmp_path / "file", snapshot, [("disk", [DISK])])
    content = file.read_bytes()
    if damage == "outside":
        with zipfile.ZipFile(file, "a") as changed:
            changed.writestr("state/../../outside", "")
    else:
        file.write_bytes(content[:50_000] + (b"" if damage == "cut" else b"other" + content[50_005:]))
    with pytest.raises(ProvisioningError, match=naming(Code.SNAPSHOT_DAMAGED)):
        extract(file)
    assert not (tmp_path / "outside").exists()


def test_a_cluster_file_with_other_addresses_is_rejected_with_the_right_values() -> None:
    saved = describe(name="kfs", provider="docker", machine_cidr="10.90.0.0/24", memory_mb="2048", workers="1")
    values = {"provider": "docker", "memory_mb": 1024, "workers": 5, "machine_cidr": "10.91.0.0/24"}
    with pytest.raises(ProvisioningError, match=naming(Code.SNAPSHOT_MISMATCH, ": machine_cidr: 10.90.0.0/24 [")):
        build_target(saved, "other", StateDirectory.find("other"), values)


def test_a_cluster_file_without_addresses_gets_those_of_the_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    """Earlier releases had another default."""
    monkeypatch.setattr("os.geteuid", lambda: 0)  # the store requires root, but this test changes no machine
    monkeypatch.setattr(NspawnProvider, "check_host", lambda _: None)
    saved = describe(name="kfs", provider="nspawn", machine_cidr="10.89.0.0/24")
    saved = saved.model_copy(update={"architecture": platform.machine()})
    target = build_target(saved, "other", StateDirectory.find("other"), {"provider": "nspawn"})
    assert str(target.spec.machine_cidr) == "10.89.0.0/24"


def test_a_restore_beside_its_cluster_does_not_advise_other_addresses(
    state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = provider_for(ClusterSpec(provider="nspawn"), state_directory)
    monkeypatch.setattr("os.geteuid", lambda: 0)  # the store requires root, but this test changes no machine
    monkeypatch.setattr(network, "_list_routes", lambda _: [{"dst": "10.90.0.0/24", "dev": "br7"}])
    monkeypatch.setattr(type(provider), "check_host", lambda lab: network.check_ranges(lab.spec, lambda _: False))
    saved = describe(name="kfs", provider="nspawn", machine_cidr="10.90.0.0/24")
    saved = saved.model_copy(update={"architecture": provider.get_store().get_architecture()})
    with pytest.raises(ProvisioningError, match=naming(Code.SNAPSHOT_MISMATCH, "br7")):
        build_target(saved, "other", StateDirectory.find("other"), None)


def test_the_kubeconfig_gets_the_new_name_and_ports(state_directory: StateDirectory) -> None:
    def build(name: str, first_port: int) -> str:
        clusters = {name: first_port + 1, **{f"{name}-master-{n}": first_port + n for n in (1, 2, 3)}}
        urls = {cluster: f"https://127.0.0.1:{port}" for cluster, port in clusters.items()}
        return render("kubeconfig.j2", clusters=urls, ca="ca", user="admin", certificate="crt", key="key")

    old = provider_for(ClusterSpec(provider="docker", masters=3, name="old", first_host_port=5000), state_directory)
    new = provider_for(ClusterSpec(provider="docker", masters=3, name="new", first_host_port=5001), state_directory)
    assert yaml.safe_load(move_kubeconfig(build("old", 5000), old, new)) == yaml.safe_load(build("new", 5001))
