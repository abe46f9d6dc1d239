"""The steps that change the members of etcd, with real members on loopback addresses."""

import shutil
from pathlib import Path

import lmdb
import pytest

from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, LmdbBackend
from k8sfromscratch.machine_tool import cluster_state, etcd_file, members
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.provisioning.model.decisions.topology import Role
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.machine_tool.members import NETWORK, Processes, masters

__all__ = ["masters"]


def test_a_new_cluster_is_created_once_and_its_leader_leaves(masters: Processes) -> None:
    masters.add(1, 2)
    masters.survivors = 100
    masters.converge(with_removals=False)
    assert masters.effects == ["start", "add", "start", "promote"]

    masters.boxes["m1"].role = Role.FORMER
    masters.converge(with_removals=True)
    masters.wait_for_voters("m2")
    masters.boxes["m2"].address = f"{NETWORK}.4"
    masters.converge(with_removals=True)
    masters.wait_for_voters("m2")
    assert masters.effects[-3:] == ["remove", "start", "move"]

    # The founder loses its disk. Its unit must not create a cluster again.
    first = masters.boxes["m1"]
    first.stop()
    shutil.rmtree(first.data)
    masters.launch("m1", {})
    until(lambda: first.process.poll() is not None or (first.data / "db").exists(), "the start of the member")
    assert not (first.data / "db").exists()


def test_an_interrupted_first_start_leaves_no_data(masters: Processes) -> None:
    masters.add(1)
    box = masters.boxes["m1"]
    box.data.mkdir()
    LmdbBackend(box.data / "db", 1 << 20).close()
    with masters.enter(box):
        assert members.describe() == {"is_blank": True}
    backend = LmdbBackend(box.data / "db", 1 << 20)
    backend.identify(Identity(10, 11))
    backend.close()
    with masters.enter(box):
        assert members.describe() == {"identity": [10, 11]}
    (box.data / "db/data.mdb").write_bytes(b"damaged" * 4096)
    with masters.enter(box):
        assert members.describe() == {"is_damaged": True}


def test_the_tool_survives_a_library_that_ends_its_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "lmdb.py").write_text("import signal; signal.raise_signal(signal.SIGTERM)")
    monkeypatch.syspath_prepend(tmp_path)
    assert etcd_file.describe(tmp_path / "lmdb.py") == {"is_damaged": True}


def test_data_without_an_identity_are_not_blank_and_get_no_lock_file(tmp_path: Path) -> None:
    """A lock file that root creates would keep etcd from starting."""
    file = tmp_path / "data.mdb"
    with lmdb.open(str(file), subdir=False, lock=False, max_dbs=1) as database:
        values = database.open_db(b"values")
        with database.begin(db=values, write=True) as transaction:
            transaction.put(b"key", b"value")
    assert etcd_file.read(str(file)) == {"is_blank": False}
    (tmp_path / "encryption").write_text("resources: []")
    assert list(cluster_state.read_stored_secrets(tmp_path, tmp_path / "encryption")) == []
    assert sorted(path.name for path in tmp_path.iterdir()) == ["data.mdb", "encryption"]


def test_a_wait_for_a_member_ends_with_its_process(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(members, "CERTIFICATES", tmp_path)
    monkeypatch.setattr(members, "read_log", str)
    with pytest.raises(ToolError, match="has ended"):
        members.wait("0")
