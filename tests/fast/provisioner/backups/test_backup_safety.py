"""At each step, a backup shows no key to other users, has its name only when it is complete, and replaces no good one."""

import gzip
import io
import shutil
import tarfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import IO

import pyrage
import pytest

from k8sfromscratch.components.backup import archive, etcd_tool
from k8sfromscratch.components.backup.app import back_up
from k8sfromscratch.components.backup.archive import Cipher
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.etcd.disk.lmdb_backend import LmdbBackend
from k8sfromscratch.core.lifecycle.backups import name_backup
from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.provisioning.backups.opening import open_backup, select_cipher
from k8sfromscratch.provisioning.backups.restored_data import build_members
from k8sfromscratch.provisioning.backups.stored import LATEST, Stored, report_stored
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.checks.error_codes import naming
from tests.support.folder_machine.folder import Broken, Folder
from tests.support.provisioner.backups.fixtures import Source

DAYS = [datetime(2027, 1, day, tzinfo=UTC) for day in (1, 2, 3)]


@pytest.fixture
def host(source: Source, tmp_path: Path) -> Iterator[Folder]:
    folder = Folder(tmp_path / "host")
    with folder.following_python():
        yield folder


def test_a_complete_and_private_backup_is_on_the_disk_at_each_step(host: Folder, source: Source) -> None:
    flags = replace(source.flags, destination=str(host / "/backups"), keep=1, keep_daily=0)
    with host.revealing_nothing():
        old = back_up(flags, lambda: DAYS[0])
    assert (host / "/backups").stat().st_mode & 0o777 == 0o700
    host.write(f"/backups/.{name_backup('shop', DAYS[1], 'master-1')}.partial", "of a killed run", 0o666)

    def check(step: str) -> None:
        named = [path for path in host.read_tree("/backups") if "/." not in path]
        assert named and all(map(host.has_synced_content, named)), step
        if step == f"unlink /backups/{old}":
            assert len(named) == 2 and host.has_synced_entries("/backups")

    with host.watching(check):
        new = back_up(flags, lambda: DAYS[1])
    assert list(host.read_tree()) == [f"/backups/{new}"], "no file without encryption remains"
    assert host.has_private_files("/backups")


def test_no_backup_expires_after_a_failure(host: Folder, source: Source) -> None:
    flags = replace(source.flags, destination=str(host / "/backups"), keep=1, keep_daily=0)
    old = host.write(f"/backups/{name_backup('shop', DAYS[0], 'master-1')}", "the only backup")
    for interruption in host.interrupt(
        partial(back_up, flags, lambda: DAYS[1]), Broken, ("fsync /backups/.", "open /backups")
    ):
        assert isinstance(interruption.error, OSError)
        assert host.read_tree() == {f"/backups/{old.name}": "the only backup"}


def test_an_opened_backup_is_private_and_does_not_remain(host: Folder, source: Source) -> None:
    with host.revealing_nothing(), open_backup(source.backup, str(source.identity)):
        assert host.has_private_files("/tmp", "process.lock")
    assert host.read_tree() == {}


def test_the_files_of_a_backup_are_private_after_tar_has_unpacked_them(source: Source) -> None:
    packed = pyrage.decrypt(source.backup.read_bytes(), archive.read_identities(source.identity))
    with tarfile.open(fileobj=io.BytesIO(packed)) as tar:
        assert {entry.mode for entry in tar} == {0o600}


def test_a_backup_cannot_write_other_files(host: Folder, source: Source) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name in ("../keys.json", "other", "volume-a/../../b.tar.gz"):
            tar.addfile(tarfile.TarInfo(name), io.BytesIO())
        link = tarfile.TarInfo(archive.KEYS)
        link.type = tarfile.SYMTYPE
        link.linkname = "other"
        tar.addfile(link)
    file = host / "/backup"
    file.write_bytes(pyrage.encrypt(packed.getvalue(), select_cipher(source.flags.recipients).keys))
    with pytest.raises(BackupError, match="no backup"):
        archive.read_backup(file, host.make_directory("/content"), Cipher(archive.read_identities(source.identity)))
    assert list(host.read_tree()) == ["/backup"]


@pytest.mark.parametrize("lack", ["format", "volume", "keys.json", "keys"])
def test_an_incomplete_backup_is_refused_before_a_restore_begins(host: Folder, source: Source, lack: str) -> None:
    with open_backup(source.backup, str(source.identity)) as backup:
        match lack:
            case "format":
                backup.manifest.format = archive.FORMAT + 1
            case "volume":
                backup.manifest.volumes["db"] = archive.SavedVolume(claim="a/b", size_bytes=1, is_consistent=True)
            case "keys.json":
                (backup.folder / archive.KEYS).unlink()
            case "keys":
                (backup.folder / archive.KEYS).write_text(format_key_set(KeySet("c", files={"ca.crt": ""})))
        archive.write_backup(backup.folder, backup.manifest, host / "/backup", select_cipher(source.flags.recipients))
    with pytest.raises(ProvisioningError, match=naming(Code.BACKUP_UNUSABLE, lack)):
        open_backup(host / "/backup", str(source.identity)).__enter__()


def test_no_message_shows_a_private_key_or_a_passphrase() -> None:
    private = archive.create_identity()[0].splitlines()[1]
    with pytest.raises(ProvisioningError) as refusal:
        select_cipher([private])
    assert private not in f"{refusal.value} {Cipher([private], private)}"


def test_a_fetched_backup_is_private_and_has_its_name_only_when_it_is_complete(host: Folder) -> None:
    def copy_a_half(output: IO[bytes]) -> None:
        output.write(b"a half")
        raise Broken

    old, new = (name_backup("shop", day) for day in DAYS[:2])
    found = {old: Stored(1, copy_a_half), new: Stored(1, partial(shutil.copyfileobj, io.BytesIO(b"all")))}
    found["../other"] = found[name_backup("other", DAYS[2])] = found[new]
    for name in (old, "../other"):
        with pytest.raises(ProvisioningError):
            report_stored(found, "shop", name, host.make_directory("/fetched"))
    with host.revealing_nothing():
        report_stored(found, "shop", LATEST, host / "/fetched")
    assert host.read_tree() == {f"/fetched/{new}": "all"}


def test_restored_members_have_no_alarm_of_the_earlier_ones(source: Source, tmp_path: Path) -> None:
    def change_alarm(action: int) -> None:
        request = m.AlarmRequest(action=action, memberID=member, alarm=m.AlarmMember.NOSPACE)
        source.etcd.call("Maintenance/Alarm", request, m.AlarmResponse)

    member = source.etcd.call("Maintenance/Status", m.StatusRequest(), m.StatusResponse).header.member_id
    access = etcd_tool.Access([f"http://{source.etcd.endpoint}"])
    change_alarm(m.AlarmRequest.ACTIVATE)
    try:
        etcd_tool.save_snapshot(tmp_path / "snapshot", access.endpoints[0], access)
    finally:
        change_alarm(m.AlarmRequest.DEACTIVATE)
    data = build_members(tmp_path / "snapshot", tmp_path, {"new": "http://new:2380"}, bump=1, lost_nodes=[], revoked={})
    (tmp_path / "db").mkdir()
    (tmp_path / "db/data.mdb").write_bytes(gzip.decompress(data.files["new"].read_bytes()))
    with closing(LmdbBackend(tmp_path / "db", 2**30, sync=False)) as backend:
        _meta, _leases, buckets = backend.load()
    assert not buckets.get(b"alarm")
