"""Tests the driver as Kubernetes uses it: a process behind a socket, with real mounts and loop devices.

The driver has its own mount namespace, so that a failed test leaves no mounts. Root is required.
"""

import asyncio
import importlib
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from k8sfromscratch.node_interfaces.csi.driver import Driver, DriverError

MIB = 1 << 20
CAP_SYS_RESOURCE = 24
MOUNT = {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
BLOCK = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
HERE = {"segments": {"topology.files.example.com/node": "n1"}}


class Client:
    """Calls the driver. `paths` are below `place`, which the driver sees with its mounts."""

    def __init__(self, socket: Path, place: Path, root: Path) -> None:
        self._socket, self.place, self._root = socket, place, root

    def call(self, service, method, **fields):
        async def main():
            driver = Driver(str(self._socket))
            try:
                return await driver.call(service, method, timeout_s=30, **fields)
            finally:
                await driver.close()

        return asyncio.run(main())

    def create(self, name, capability=MOUNT, *, size_mib=16, **fields):
        fields = {"capacity_range": {"required_bytes": size_mib * MIB}, **fields}
        return self.call("Controller", "CreateVolume", name=name, volume_capabilities=[capability], **fields).volume

    def publish(self, volume_id, capability=MOUNT, *, name="pod", **fields):
        """Stages and publishes a volume. Returns its path as this process sees it."""
        stage, target = self.place / "stage", self.place / name
        stage.mkdir(exist_ok=True)
        common = {"volume_id": volume_id, "staging_target_path": str(stage), "volume_capability": capability}
        self.call("Node", "NodeStageVolume", **common)
        self.call("Node", "NodePublishVolume", target_path=str(target), **common, **fields)
        return self.seen(target)

    def seen(self, path):
        return Path(f"{self._root}{path}")

    def release(self, volume_id, *, name="pod"):
        self.call("Node", "NodeUnpublishVolume", volume_id=volume_id, target_path=str(self.place / name))
        self.call("Node", "NodeUnstageVolume", volume_id=volume_id, staging_target_path=str(self.place / "stage"))


@pytest.fixture
def csi(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    socket, storage = tmp_path / "csi.sock", tmp_path / "storage"
    options = [f"--endpoint={socket}", "--node-id=n1", f"--root={storage}"]
    process = subprocess.Popen(["unshare", "--mount", "--propagation=private", sys.executable, "driver.py", *options])
    try:
        while not socket.exists():
            assert process.poll() is None, "the driver has ended"
            time.sleep(0.05)
        place = tmp_path / "kubelet"
        place.mkdir()
        yield Client(socket, place, Path(f"/proc/{process.pid}/root"))
    finally:
        process.terminate()
        process.wait()
        for image in storage.glob("volumes/*/data"):
            devices = subprocess.run(["losetup", "-n", "-O", "NAME", "-j", image], capture_output=True, text=True)
            subprocess.run(["losetup", "--detach", *devices.stdout.split()]) if devices.stdout else None


@pytest.mark.parametrize("kind", ["directory", "disk"])
def test_a_volume_keeps_its_data(csi, kind):
    """Each request is sent twice, as after a lost answer."""
    volumes = [csi.create("data", parameters={"kind": kind}) for _ in range(2)]
    assert volumes[0] == volumes[1]
    assert [dict(t.segments) for t in volumes[0].accessible_topology] == [HERE["segments"]]
    volume_id = volumes[0].volume_id
    for text in ("first", "second"):
        for _ in range(2):
            path = csi.publish(volume_id)
        with (path / "names").open("a") as stream:
            stream.write(f"{text}\n")
        for _ in range(2):
            csi.release(volume_id)
        assert not path.exists()
    assert (csi.publish(volume_id, readonly=True) / "names").read_text() == "first\nsecond\n"
    with pytest.raises(OSError, match="Read-only"):
        (csi.seen(csi.place / "pod") / "names").write_text("")
    csi.release(volume_id)
    for _ in range(2):
        csi.call("Controller", "DeleteVolume", volume_id=volume_id)
    assert not csi.call("Controller", "ListVolumes").entries


def test_a_block_device(csi):
    volume_id = csi.create("disk", BLOCK).volume_id
    path = csi.publish(volume_id, BLOCK)
    assert path.is_block_device()
    path.write_bytes(b"hello")
    csi.release(volume_id)
    assert csi.publish(volume_id, BLOCK).open("rb").read(5) == b"hello"
    csi.release(volume_id)


@pytest.mark.parametrize("kind", ["directory", "disk"])
def test_snapshots_and_copies(csi, kind):
    parameters = {"kind": kind}
    volume_id = csi.create("data", parameters=parameters).volume_id
    (csi.publish(volume_id) / "file").write_text("old")
    snapshots = [
        csi.call("Controller", "CreateSnapshot", name="before", source_volume_id=volume_id).snapshot for _ in range(2)
    ]
    assert snapshots[0] == snapshots[1] and snapshots[0].ready_to_use
    (csi.seen(csi.place / "pod") / "file").write_text("new")
    csi.release(volume_id)
    sources = {
        "restored": {"snapshot": {"snapshot_id": snapshots[0].snapshot_id}},
        "copied": {"volume": {"volume_id": volume_id}},
    }
    for (name, source), expected in zip(sources.items(), ("old", "new"), strict=True):
        copy = csi.create(name, size_mib=32, parameters=parameters, volume_content_source=source)
        path = csi.publish(copy.volume_id)
        assert (path / "file").read_text() == expected
        if kind == "disk":
            assert os.statvfs(path).f_blocks * os.statvfs(path).f_frsize > 24 * MIB
        csi.release(copy.volume_id)
    csi.call("Controller", "DeleteSnapshot", snapshot_id=snapshots[0].snapshot_id)
    assert not csi.call("Controller", "ListSnapshots").entries


def expand(csi, volume_id, size_mib):
    wanted = {"required_bytes": size_mib * MIB}
    answer = csi.call("Controller", "ControllerExpandVolume", volume_id=volume_id, capacity_range=wanted)
    assert (answer.capacity_bytes, answer.node_expansion_required) == (size_mib * MIB, True)


def read_size(csi, volume_id):
    path = str(csi.place / "pod")
    return csi.call("Node", "NodeGetVolumeStats", volume_id=volume_id, volume_path=path).usage[0].total


def test_a_disk_grows(csi):
    """The file system grows at once if a pod uses it, else when it is staged."""
    volume_id = csi.create("data", parameters={"kind": "disk"}).volume_id
    csi.publish(volume_id)
    csi.release(volume_id)
    expand(csi, volume_id, 64)
    csi.publish(volume_id)
    assert 50 * MIB < read_size(csi, volume_id) <= 64 * MIB
    if has_capability(CAP_SYS_RESOURCE):  # the kernel requires it to resize a mounted file system
        expand(csi, volume_id, 128)
        csi.call("Node", "NodeExpandVolume", volume_id=volume_id, volume_path=str(csi.place / "pod"))
        assert 100 * MIB < read_size(csi, volume_id) <= 128 * MIB
    csi.release(volume_id)


def test_a_block_device_grows_while_a_pod_uses_it(csi):
    volume_id = csi.create("disk", BLOCK).volume_id
    path = csi.publish(volume_id, BLOCK)
    expand(csi, volume_id, 64)
    csi.call("Node", "NodeExpandVolume", volume_id=volume_id, volume_path=str(csi.place / "pod"))
    with path.open("rb") as device:
        assert device.seek(0, os.SEEK_END) == 64 * MIB
    csi.release(volume_id)


def has_capability(number):
    (line,) = (line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("CapEff"))
    return bool(int(line.split()[1], 16) >> number & 1)


ID, NEW = {"volume_id": "gone"}, {"name": "x", "volume_capabilities": [MOUNT]}
SHARED = {"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}
ELSEWHERE = {"requisite": [{"segments": {"zone": "b"}}]}
STAGE = {"staging_target_path": "/y"}


@pytest.mark.parametrize(
    "service, method, fields, code",
    [
        ("Controller", "CreateVolume", {"volume_capabilities": [MOUNT]}, "InvalidArgument"),
        ("Controller", "CreateVolume", {"name": "x"}, "InvalidArgument"),
        ("Controller", "CreateVolume", {**NEW, "volume_capabilities": [SHARED]}, "InvalidArgument"),
        ("Controller", "CreateVolume", {**NEW, "parameters": {"kind": "tape"}}, "InvalidArgument"),
        ("Controller", "CreateVolume", {**NEW, "name": "data", "parameters": {"kind": "disk"}}, "AlreadyExists"),
        ("Controller", "CreateVolume", {**NEW, "capacity_range": {"required_bytes": 1 << 60}}, "ResourceExhausted"),
        ("Controller", "CreateVolume", {**NEW, "capacity_range": {"limit_bytes": 6}}, "OutOfRange"),
        ("Controller", "CreateVolume", {**NEW, "accessibility_requirements": ELSEWHERE}, "ResourceExhausted"),
        ("Controller", "CreateVolume", {**NEW, "volume_content_source": {"volume": ID}}, "NotFound"),
        ("Controller", "DeleteVolume", {}, "InvalidArgument"),
        ("Controller", "ValidateVolumeCapabilities", {**ID, "volume_capabilities": [MOUNT]}, "NotFound"),
        ("Controller", "ControllerExpandVolume", {**ID, "capacity_range": {"required_bytes": 1}}, "NotFound"),
        ("Controller", "ListVolumes", {"starting_token": "wild"}, "Aborted"),
        ("Controller", "CreateSnapshot", {"name": "s", "source_volume_id": "gone"}, "NotFound"),
        ("Controller", "DeleteSnapshot", {}, "InvalidArgument"),
        ("Controller", "ControllerPublishVolume", {**ID, "node_id": "n1"}, "Unimplemented"),
        ("Node", "NodeStageVolume", {**ID, **STAGE}, "InvalidArgument"),
        ("Node", "NodeStageVolume", {**ID, **STAGE, "volume_capability": MOUNT}, "NotFound"),
        ("Node", "NodePublishVolume", {**ID, "volume_capability": MOUNT}, "InvalidArgument"),
        ("Node", "NodePublishVolume", {**ID, **STAGE, "target_path": "/x", "volume_capability": MOUNT}, "NotFound"),
        ("Node", "NodeUnpublishVolume", ID, "InvalidArgument"),
        ("Node", "NodeGetVolumeStats", {**ID, "volume_path": "/x"}, "NotFound"),
        ("Node", "NodeExpandVolume", {**ID, "volume_path": "/x"}, "NotFound"),
    ],
)
def test_errors_have_the_codes_of_the_specification(csi, service, method, fields, code):
    csi.create("data")
    with pytest.raises(DriverError, match=f"code = {code} "):
        csi.call(service, method, **fields)


def test_directories_need_no_program_for_disks(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(str(Path(__file__).parent))
    storage = importlib.import_module("storage").Storage(tmp_path)
    storage.create_volume("data", "directory", MIB)
    monkeypatch.setenv("PATH", "")
    storage.recover()
