"""Which devices a container gets, and the file that stores them."""

import json

import pytest

from k8sfromscratch.components.kubelet.devices.decisions.checkpoint import (
    InvalidCheckpoint,
    decode_checkpoint,
    encode_checkpoint,
)
from k8sfromscratch.core.containers.device_allocations import (
    Device,
    DeviceCount,
    DevicesUnavailable,
    DeviceTable,
    Owner,
    requested_devices,
)

GPU = "example.com/gpu"
APP = Owner("uid-1", "app", GPU)


@pytest.fixture
def table() -> DeviceTable:
    table = DeviceTable()
    table.set_devices(GPU, [Device("a", True, (0,)), Device("b", True), Device("c", True, (0, 1)), Device("d", False)])
    return table


def test_devices_are_reused_first_then_preferred(table):
    assert table.choose(APP, 2, {"b"}).select(["d", "c"]) == ("b", "c")
    assert table.choose(APP, 2, set()).select() == ("a", "b")
    assert table.counts() == {GPU: DeviceCount(4, 3)}


def test_a_container_keeps_its_devices(table):
    table.allocate(APP, ["a", "b"], b"")
    table.set_unhealthy(GPU)
    assert table.choose(APP, 2, set()) is None
    with pytest.raises(DevicesUnavailable, match=r"changed request for resource .* from 2 to 1"):
        table.choose(APP, 1, set())


def test_messages_of_upstream(table):
    other = Owner("uid-2", "app", GPU)
    table.allocate(APP, ["a", "b"], b"")
    with pytest.raises(DevicesUnavailable) as error:
        table.choose(other, 2, set())
    assert str(error.value) == f"requested number of devices unavailable for {GPU}. Requested: 2, Available: 1"
    table.release({"uid-1"})
    assert table.choose(other, 2, set()) is not None
    table.set_unhealthy(GPU)
    with pytest.raises(DevicesUnavailable, match="no healthy devices present; cannot allocate unhealthy devices"):
        table.choose(other, 2, set())


def test_a_file_of_upstreams_kubelet_is_read():
    """Upstream's kubelet wrote this file. The checksum covers all fields of Data."""
    entry = {
        "PodUID": "bf52b2cd-b611-4e79-86b1-280b283185c3",
        "ContainerName": "check",
        "ResourceName": "nvidia.com/gpu",
        "DeviceIDs": {"-1": ["tegra"]},
        "AllocResp": "Ch8KFk5WSURJQV9WSVNJQkxFX0RFVklDRVMSBXRlZ3Jh",
    }
    data = {"PodDeviceEntries": [entry], "RegisteredDevices": {"nvidia.com/gpu": ["tegra"]}}
    content = json.dumps({"Data": data, "Checksum": 3660592824}).encode()
    table, boot_id = decode_checkpoint(content)
    assert boot_id == ""
    assert table.counts() == {"nvidia.com/gpu": DeviceCount(0, 0)}
    (allocation,) = table.of_container(entry["PodUID"], "check").values()
    assert allocation.devices == {"tegra": ()}
    assert b"NVIDIA_VISIBLE_DEVICES" in allocation.answer
    with pytest.raises(InvalidCheckpoint, match="corrupted"):
        decode_checkpoint(content.replace(b"check", b"other"))


def test_the_file_contains_all_allocations(table):
    table.allocate(APP, ["a", "b", "c"], b"\x00\xff")
    content = encode_checkpoint(table, "boot-1")
    assert json.loads(content)["Data"]["PodDeviceEntries"][0]["DeviceIDs"] == {"0": ["a", "c"], "-1": ["b"], "1": ["c"]}
    read, boot_id = decode_checkpoint(content)
    assert (read.allocations, boot_id) == (table.allocations, "boot-1")
    decode_checkpoint(encode_checkpoint(DeviceTable(), ""))


@pytest.mark.parametrize("content", [b"", b"[]", b"{}", b'{"Data": {}}', b'{"Data": {"PodDeviceEntries": 1}}'])
def test_damaged_files(content):
    with pytest.raises(InvalidCheckpoint):
        decode_checkpoint(content)


def test_no_plugin_provides_what_a_claim_provides():
    container = {"name": "app", "resources": {"limits": {GPU: "2"}}}
    status = {"extendedResourceClaimStatus": {"requestMappings": [{"containerName": "app", "resourceName": GPU}]}}
    assert requested_devices({}, container, [GPU]) == {GPU: 2}
    assert requested_devices({"status": status}, container, [GPU]) == {}
