"""Backups without machines: the file, its retention, `backup verify`, and the restored databases."""

import asyncio
import base64
import gzip
import json
import shutil
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import grpc
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.cli.main import main
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.backup import archive, etcd_tool
from k8sfromscratch.components.backup.__main__ import main as back_up_now
from k8sfromscratch.components.backup.app import back_up
from k8sfromscratch.components.etcd.disk.lmdb_backend import read_identity
from k8sfromscratch.components.etcd.restore import main as restore_snapshot
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.machine_tool import cluster_state
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.backups.opening import PASSPHRASE, open_backup, select_cipher
from k8sfromscratch.provisioning.backups.restored_data import build_members
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.runner.run import Outcome
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.checks.error_codes import naming
from tests.support.programs.etcd_process import EtcdProcess
from tests.support.provisioner.backups.fixtures import ENCRYPTION, PASSWORD, Source
from tests.support.provisioner.backups.volume_archives import pack_volume


def repack(source: Source, file: Path, recipients: list[str], change: Callable[[Path], object] = str) -> Path:
    with open_backup(source.backup, str(source.identity)) as backup:
        change(backup.folder)
        archive.write_backup(backup.folder, backup.manifest, file, select_cipher(recipients))
    return file


def test_verify_reports_the_objects(source: Source, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["cluster", "backup", "verify", str(source.backup), f"--identity={source.identity}", "--json"]) == 0
    report = json.loads(capsys.readouterr().out)
    assert (report["cluster"], report["has_cluster_file"], report["unreadable"]) == ("shop", True, [])
    assert [report["objects"][name] for name in ("pods", "nodes", "secrets")] == [2, 2, 1]
    assert "priorityclasses.scheduling.k8s.io" not in report["objects"], "each new apiserver creates them"
    assert source.backup.stat().st_mode & 0o777 == 0o600


def test_verify_fails_if_a_secret_cannot_be_decrypted(
    source: Source, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    other = ENCRYPTION % base64.b64encode(b"x" * 32).decode()
    file = repack(
        source, tmp_path / "b", source.flags.recipients, lambda folder: (folder / archive.ENCRYPTION).write_text(other)
    )
    assert main(["cluster", "backup", "verify", str(file), f"--identity={source.identity}"]) == 1
    assert "secrets default/db" in capsys.readouterr().err


@pytest.mark.parametrize(("path_bytes", "status"), [(100, 0), (4096, 1), (None, 1)], ids=["plain", "deep", "missing"])
def test_verify_accepts_only_volumes_that_can_be_restored(
    source: Source, tmp_path: Path, capsys: pytest.CaptureFixture[str], path_bytes: int | None, status: int
) -> None:
    with open_backup(source.backup, str(source.identity)) as backup:
        if path_bytes is None:
            backup.manifest.missing_volumes["db"] = "shop/orders"
        else:
            shutil.copy(pack_volume(tmp_path, path_bytes), backup.folder / archive.name_volume("db"))
            backup.manifest.volumes["db"] = archive.SavedVolume(claim="shop/orders", size_bytes=1, is_consistent=True)
        archive.write_backup(backup.folder, backup.manifest, tmp_path / "b", select_cipher(source.flags.recipients))
    assert main(["cluster", "backup", "verify", str(tmp_path / "b"), f"--identity={source.identity}"]) == status
    assert ("of the claim shop/orders" in capsys.readouterr().err) == bool(status)


def test_restore_starts_the_cluster_before_it_fails_for_a_volume(
    source: Source, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    deployments = []

    def run_task(cluster: OwnCluster, _function: str, problems_file: Path, **_: object) -> int:
        problems_file.write_text("the volume of the claim shop/orders")
        cluster.outcome = Outcome(0)
        return 0

    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    monkeypatch.setattr(OwnCluster, "check_host", lambda _: None)
    monkeypatch.setattr(OwnCluster, "run_task", run_task)
    monkeypatch.setattr(OwnCluster, "apply", lambda cluster, **_: deployments.append(cluster.name) or 0)
    file = tmp_path / "cluster.yaml"
    file.write_text("name: shop\nmasters: [{name: m, address: 192.0.2.1}]\n")
    words = ["restore", str(source.backup), f"--identity={source.identity}", f"--file={file}", "--yes"]
    assert main(["cluster", *words]) == 1
    assert deployments == ["shop"] and "shop/orders" in capsys.readouterr().err


@pytest.mark.parametrize(
    "damage",
    [
        lambda data: b"",
        lambda data: data[:40],
        lambda data: data[:-1],
        lambda data: data[: len(data) // 2],
        lambda data: data[:-99] + bytes([data[-99] ^ 1]) + data[-98:],
        lambda data: data + b"more",
    ],
)
def test_a_damaged_file_is_refused(source: Source, tmp_path: Path, damage: Callable[[bytes], bytes]) -> None:
    (file := tmp_path / "damaged").write_bytes(damage(source.backup.read_bytes()))
    with (
        pytest.raises(ProvisioningError, match=naming(Code.BACKUP_UNUSABLE, str(file))),
        open_backup(file, str(source.identity)),
    ):
        pass


def test_a_damaged_snapshot_in_an_intact_file_is_refused(source: Source, tmp_path: Path) -> None:
    def damage(folder: Path) -> None:
        (folder / archive.SNAPSHOT).write_bytes(b"!" + (folder / archive.SNAPSHOT).read_bytes()[1:])

    file = repack(source, tmp_path / "b", source.flags.recipients, damage)
    with (
        pytest.raises(ProvisioningError, match=naming(Code.BACKUP_UNUSABLE, "checksum")),
        open_backup(file, str(source.identity)),
    ):
        pass


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (archive.create_identity()[0], naming(Code.BACKUP_UNUSABLE, "the key")),
        ("age1abc", naming(Code.BACKUP_UNUSABLE, "private key")),
        (None, naming(Code.BACKUP_KEY_MISSING, "--identity")),
    ],
    ids=["other", "public", "none"],
)
def test_a_wrong_key_is_refused(source: Source, tmp_path: Path, key: str | None, expected: str, monkeypatch) -> None:
    monkeypatch.setattr("k8sfromscratch.provisioning.backups.opening.list_keys", list)  # those of this computer
    (tmp_path / "key").write_text(key or "")
    with (
        pytest.raises(ProvisioningError, match=expected),
        open_backup(source.backup, str(tmp_path / "key") if key else ""),
    ):
        pass


def test_a_passphrase_opens_its_backup(source: Source, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(PASSPHRASE, raising=False)
    with pytest.raises(ProvisioningError, match=naming(Code.BACKUP_KEY_MISSING)):
        select_cipher([])
    monkeypatch.setenv(PASSPHRASE, "right")
    with open_backup(file := repack(source, tmp_path / "b", [])) as backup:
        assert backup.manifest.cluster == "shop"
    monkeypatch.setenv(PASSPHRASE, "wrong")
    with pytest.raises(ProvisioningError, match=naming(Code.BACKUP_UNUSABLE, "passphrase")), open_backup(file):
        pass


def test_a_key_of_ssh_opens_its_backup(source: Source, tmp_path: Path) -> None:
    key = Ed25519PrivateKey.generate()
    formats = serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
    (tmp_path / "key").write_bytes(key.private_bytes(*formats))
    public = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    with open_backup(repack(source, tmp_path / "b", [public.decode()]), str(tmp_path / "key")) as backup:
        assert backup.manifest.cluster == "shop"


def test_old_backups_expire_only_after_a_new_one_is_stored(source: Source, tmp_path: Path) -> None:
    flags = replace(source.flags, destination=str(tmp_path), keep=2, keep_daily=0)
    names = [back_up(flags, lambda day=day: datetime(2027, 1, day, tzinfo=UTC)) for day in (1, 2, 3)]
    assert sorted(path.name for path in tmp_path.iterdir()) == names[1:]
    assert back_up_now(replace(flags, keep=1, keys_file="/missing").argv()) == 1
    assert back_up_now(replace(flags, keep=1, keys_file="/dev/null").argv()) == 1
    assert sorted(path.name for path in tmp_path.iterdir()) == names[1:]


def list_keys(etcd: EtcdProcess) -> list[bytes]:
    request = m.RangeRequest(key=b"/registry/", range_end=b"/registry0", keys_only=True)
    return [kv.key for kv in etcd.call("KV/Range", request, m.RangeResponse).kvs]


async def watch_pods(etcd: EtcdProcess, revision: int) -> dict:
    """Returns the first object that a client from before the restore receives."""
    storage = RemoteStorage([etcd.endpoint])
    server = embedded(storage, Env(), signing_key=pki.make_key(), advertises=False)
    await server.start()
    try:
        async for event in server.loopback.watch(PODS, resource_version=str(revision)):
            return event.object
        return {}
    except ApiError as error:
        return {"code": error.code}
    finally:
        await server.stop()
        await storage.close()


def test_restored_members_have_a_raised_and_compacted_revision(source: Source, tmp_path: Path) -> None:
    with open_backup(source.backup, str(source.identity)) as backup:
        urls = {"new": "http://127.0.0.1:2380"}
        data = build_members(
            backup.folder / archive.SNAPSHOT, tmp_path, urls, bump=10**14, lost_nodes=["worker-1"], revoked={}
        )
    (tmp_path / "member/db").mkdir(parents=True)
    (tmp_path / "member/db/data.mdb").write_bytes(gzip.decompress(data.files["new"].read_bytes()))
    with EtcdProcess(tmp_path / "member", name="new") as etcd:
        header = etcd.call("KV/Put", m.PutRequest(key=b"a"), m.PutResponse).header
        assert header.revision == data.revision + 1 == backup.revision + 10**14 + 1
        code, text = etcd.refusal("KV/Range", m.RangeRequest(key=b"a", revision=backup.revision + 5), m.RangeResponse)
        assert code == grpc.StatusCode.OUT_OF_RANGE and "compacted" in text
        assert asyncio.run(watch_pods(etcd, backup.revision + 5))["code"] == 410
        lost = {key for key in set(list_keys(source.etcd)) - set(list_keys(etcd)) if b"masterleases" not in key}
        assert lost == {b"/registry/minions/worker-1", b"/registry/pods/default/on-worker-1"}


async def revoke_another_node(etcd: EtcdProcess) -> dict[str, str]:
    """Returns all entries afterwards."""
    storage = RemoteStorage([etcd.endpoint])
    server = embedded(storage, Env(), signing_key=pki.make_key(), advertises=False)
    await server.start()
    try:
        path, kind = "/api/v1/namespaces/kube-system/configmaps/revoked-nodes", "application/merge-patch+json"
        reply = await server.loopback.raw("PATCH", path, headers={"content-type": kind}, body=b'{"data": {"c": "3"}}')
        return json.loads(reply.body)["data"]
    finally:
        await server.stop()
        await storage.close()


def test_restored_data_have_the_revocations_of_the_backup_and_the_later_ones(source: Source, tmp_path: Path) -> None:
    with open_backup(source.backup, str(source.identity)) as backup:
        snapshot, expected = backup.folder / archive.SNAPSHOT, {"c": "3"}
        for name in "ab":
            folder, revoked = tmp_path / name, {name: "2027-01-01T00:00:00Z"}
            data = build_members(
                snapshot, folder, {"new": "http://127.0.0.1:2380"}, bump=9, lost_nodes=[], revoked=revoked
            )
            (folder / "member/db").mkdir(parents=True)
            (folder / "member/db/data.mdb").write_bytes(gzip.decompress(data.files["new"].read_bytes()))
            snapshot, expected = folder / "snapshot", expected | revoked
            with EtcdProcess(folder / "member", name="new") as etcd:
                assert asyncio.run(revoke_another_node(etcd)) == expected
                access = etcd_tool.Access([f"http://{etcd.endpoint}"])
                etcd_tool.save_snapshot(snapshot, access.endpoints[0], access)


def test_each_restore_forms_a_new_cluster(source: Source, tmp_path: Path) -> None:
    urls, identities = {name: f"https://{name}:2380" for name in "abc"}, []
    with open_backup(source.backup, str(source.identity)) as backup:
        for attempt in ("first", "second"):
            data = build_members(
                backup.folder / archive.SNAPSHOT, tmp_path / attempt, urls, bump=1, lost_nodes=[], revoked={}
            )
            for file in data.files.values():
                file.with_suffix("").write_bytes(gzip.decompress(file.read_bytes()))
                identities.append(read_identity(file.with_suffix("")))
    assert len({each.member_id for each in identities}) == 6
    assert [each.cluster_id == identities[0].cluster_id for each in identities] == [True] * 3 + [False] * 3


def test_the_flags_of_etcdutl_raise_the_revision(
    source: Source, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with open_backup(source.backup, str(source.identity)) as backup:
        words = [str(backup.folder / archive.SNAPSHOT), f"--data-dir={tmp_path}/new", "--bump-revision=1000"]
        assert restore_snapshot(words) == 2
        assert restore_snapshot(["--mark-compacted", *words]) == 0
    assert f"restored at revision {backup.revision + 1000}" in capsys.readouterr().out


def test_a_bug_report_learns_the_secrets_from_etcds_file(source: Source) -> None:
    stored = cluster_state.read_stored_secrets(source.etcd.data_dir / "db", source.encryption)
    assert cluster_state.list_values(stored) == [base64.b64encode(PASSWORD).decode()]


def test_a_bug_report_skips_secrets_from_before_a_rotation(source: Source, tmp_path: Path) -> None:
    (rotated := tmp_path / "rotated").write_text(source.encryption.read_text().replace("key1", "key2"))
    assert list(cluster_state.read_stored_secrets(source.etcd.data_dir / "db", rotated)) == []


def test_extract_overwrites_nothing(source: Source, tmp_path: Path) -> None:
    words = ["cluster", "backup", "extract", str(source.backup), str(tmp_path / "out"), f"-i{source.identity}"]
    assert main(words) == 0
    assert (tmp_path / "out/cluster.yaml").read_text() == "name: shop\n"
    assert main(words) == 2
    shutil.copy(source.identity, tmp_path / "key")
    assert main(["cluster", "backup", "keygen", str(tmp_path / "key")]) == 2
    assert (tmp_path / "key").read_text() == source.identity.read_text()


@pytest.mark.parametrize(("volume_bytes", "is_compressed"), [(1000, True), (20_000_000, False)])
def test_a_backup_that_consists_of_volumes_is_not_compressed_again(
    source: Source, tmp_path: Path, volume_bytes: int, is_compressed: bool
) -> None:
    key, recipient = archive.create_identity()
    (tmp_path / "key").write_text(key)
    name = archive.name_volume("pvc-1")
    file = repack(source, tmp_path / "b", [recipient], lambda folder: (folder / name).write_bytes(bytes(volume_bytes)))
    with open_backup(file, str(tmp_path / "key")) as backup:
        assert (backup.folder / name).read_bytes() == bytes(volume_bytes)
        plain_bytes = sum(part.stat().st_size for part in archive.list_files(backup.folder))
    assert (file.stat().st_size < plain_bytes) is is_compressed
