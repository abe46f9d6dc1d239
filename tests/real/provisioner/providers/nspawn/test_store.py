"""An exported snapshot contains everything that overlays and disks need, also for a host with an empty cache."""

import os
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.nspawn import store
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

OPAQUE = "trusted.overlay.opaque"


def test_a_machine_is_restored_from_its_parts(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needs(root=True)
    lab, layer, saved, imported = (tmp_path / name for name in ("lab", "cache/layer", "saved", "imported"))
    machine = lab / "machines" / "master-1"
    for directory in (machine / "upper", lab / "shared", layer, saved, imported):
        directory.mkdir(parents=True)
    (layer / "program").write_text("lower")
    (lab / "shared" / "volume").write_text("shared")
    os.setxattr(machine / "upper", OPAQUE, b"y")
    os.mknod(machine / "upper" / "deleted", stat.S_IFCHR, 0)
    os.chown(machine / "upper", 1000, 2000)
    with (machine / "disk.img").open("wb") as disk:
        disk.seek(10 << 30)
        disk.write(b"end")
    record = LabRecord(machines={"master-1": MachineRecord(root=str(machine), layers=[str(layer)])})
    record.save(state_directory := StateDirectory(lab))
    monkeypatch.setattr(store, "IMPORTED", tmp_path / "layers")
    monkeypatch.setattr(store, "cache_lock", lambda part: cache_lock(part, tmp_path))
    machines = store.NspawnStore(ClusterSpec(workers=0), state_directory)

    machines.save("master-1", saved)
    parts = [(name, b"".join(chunks)) for name, chunks in machines.export_parts(saved)]
    assert sum(len(content) for _, content in parts) < 1 << 20
    os.utime(layer, ns=(0, 0))  # the cache was built again
    with pytest.raises(ProvisioningError, match="deleted from the cache"):
        machines.check(saved)
    for name, content in parts:
        machines.import_part(imported, name, [content])
    (lab / "shared" / "volume").write_text("changed")
    machines.restore("master-1", imported)

    (lower,) = map(Path, LabRecord.load(state_directory).machines["master-1"].layers)
    assert (lower.parent, (lower / "program").read_text()) == (tmp_path / "layers", "lower")
    assert (lab / "shared" / "volume").read_text() == "shared"
    assert os.getxattr(machine / "upper", OPAQUE) == b"y"
    assert (machine / "upper" / "deleted").is_char_device()
    assert ((machine / "upper").stat().st_uid, (machine / "upper").stat().st_gid) == (1000, 2000)
    status = (machine / "disk.img").stat()
    assert status.st_size == (10 << 30) + 3
    assert status.st_blocks < 2048
    machines.delete(imported)
    assert lower.exists(), "the machine still uses it"
