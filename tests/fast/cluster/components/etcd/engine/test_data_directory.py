"""Data directories from a restore, of another member, and in a format that is too old."""

import asyncio
import os
import struct
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import lmdb
import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd import restore
from k8sfromscratch.components.etcd.disk.frames import WalError
from k8sfromscratch.components.etcd.engine.data_directory import identity
from k8sfromscratch.components.etcd.engine.engine import Engine
from k8sfromscratch.components.etcd.engine.group import ALONE, ForeignData, Group
from tests.support.faults.engine_group import EngineGroup, get, info, put


def run(scenario: Callable[[], Awaitable[None]]) -> None:
    async def main() -> None:
        async with asyncio.timeout(60):
            await scenario()

    asyncio.run(main())


def write_old_log(folder: Path) -> Path:
    segment = folder / "wal" / f"{1:016x}.wal"
    segment.parent.mkdir()
    segment.write_bytes(b"kfslog2\n")
    return segment


def write_old_database(folder: Path) -> Path:
    with lmdb.open(str(folder / "db"), max_dbs=4) as env, env.begin(write=True) as transaction:
        transaction.put(b"meta", struct.pack(">QQQ", 2, 3, 0), db=env.open_db(b"meta", transaction))
    return folder / "db" / "data.mdb"


@pytest.mark.parametrize("write", [write_old_log, write_old_database])
def test_data_from_before_the_first_release_is_rejected_and_kept(tmp_path: Path, write: Callable[[Path], Path]) -> None:
    file = write(tmp_path)

    async def scenario() -> None:
        for _ in range(2):
            with pytest.raises(ForeignData, match=r"before release 0\.37\.1"):
                await Engine.open(tmp_path, Env())

    run(scenario)
    assert file.exists() and identity(tmp_path) is None


def test_data_of_another_member_or_cluster_is_rejected(tmp_path: Path) -> None:
    async def scenario() -> None:
        engine = await Engine.open(tmp_path, Env(), group=Group(1, 0xA, (info(1),)))
        await engine.close()
        for member, cluster in ((1, 0xB), (2, 0xA)):
            with pytest.raises(
                ForeignData, match=f"to member 1 of cluster a, not to member {member} of cluster {cluster:x}"
            ):
                await Engine.open(tmp_path, Env(), group=Group(member, cluster, (info(member),)))
        assert identity(tmp_path) == (0xA, 1)

    run(scenario)


def test_member_without_its_log_does_not_start(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with EngineGroup(tmp_path, 3) as group:
            await put(await group.leader(), b"a", b"1")
            await group.same_applied()
            await group.stop(3)
            for segment in (group.path(3) / "wal").iterdir():
                segment.unlink()
            with pytest.raises(WalError, match="remove it from the cluster and add it again"):
                await Engine.open(group.path(3), Env(), group=Group(3, group.cluster, (info(1), info(2), info(3))))

    run(scenario)


def test_single_member_without_its_log_starts_only_with_force_new_cluster(tmp_path: Path) -> None:
    async def scenario() -> None:
        engine = await Engine.open(tmp_path, Env())
        await put(engine, b"a", b"1")
        await engine.close()
        for segment in (tmp_path / "wal").glob("*.wal"):
            segment.unlink()
        for _ in range(2):
            with pytest.raises(WalError, match="the last acknowledged writes may be lost"):
                await Engine.open(tmp_path, Env())
        for group in (replace(ALONE, alone_from_now=True), ALONE):
            engine = await Engine.open(tmp_path, Env(), group=group)
            assert get(engine, b"a") == b"1" and engine.is_leader
            await engine.close()

    run(scenario)


def test_directories_of_new_files_are_synced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the first files may be missing after a power failure."""
    synced, fsync = set(), os.fsync

    def watched(descriptor: int) -> None:
        synced.add(Path(f"/proc/self/fd/{descriptor}").readlink())
        fsync(descriptor)

    monkeypatch.setattr(os, "fsync", watched)

    async def scenario() -> None:
        engine = await Engine.open(tmp_path / "data", Env())
        await engine.close()
        assert {tmp_path, tmp_path / "data", tmp_path / "data" / "db", tmp_path / "data" / "wal"} <= synced

    run(scenario)


def test_separately_restored_members_form_one_cluster(tmp_path: Path) -> None:
    cluster = "a=http://localhost:1,b=http://localhost:2,c=http://localhost:3"
    snapshot = tmp_path / "snapshot.db"

    async def save() -> None:
        async with EngineGroup(tmp_path / "before", 3) as group:
            leader = await group.leader()
            for number in range(10):
                await put(leader, b"k%d" % number, b"x")
            with snapshot.open("w+b") as file:
                await leader.database.snapshot(file)

    async def use() -> None:
        whose = {name: identity(tmp_path / name) for name in "abc"}
        ids = {name: found.member_id for name, found in whose.items() if found is not None}
        assert (
            len({found.cluster_id for found in whose.values() if found is not None}) == 1
            and len(set(ids.values())) == 3
        )
        for name, member in ids.items():
            (tmp_path / name).rename(tmp_path / str(member))
        found = whose["a"]
        assert found is not None
        async with EngineGroup(tmp_path, 0, cluster=found.cluster_id) as group:
            for member in ids.values():
                await group.start(member)
            leader = await group.leader()
            assert await put(leader, b"new", b"1") == 12
            await group.same_applied()
            for engine in group.engines.values():
                assert {each.name: each.peer_urls for each in engine.members.values()} == {
                    name: (f"http://localhost:{at}",) for at, name in enumerate("abc", 1)
                }
                assert get(engine, b"k9") == b"x" and get(engine, b"new") == b"1" and engine.removed == set()

    run(save)
    for at, name in enumerate("abc", 1):
        flags = [
            "--name",
            name,
            "--initial-cluster",
            cluster,
            "--initial-advertise-peer-urls",
            f"http://localhost:{at}",
        ]
        assert restore.main([str(snapshot), "--data-dir", str(tmp_path / name), *flags]) == 0
    run(use)


def test_restore_for_an_unknown_member_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert (
        restore.main(
            ["x.db", "--data-dir", str(tmp_path / "d"), "--name", "z", "--initial-cluster", "a=http://localhost:2380"]
        )
        == 2
    )
    assert "couldn't find local name 'z'" in capsys.readouterr().err
