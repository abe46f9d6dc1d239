"""Devices that files of the Container Device Interface describe."""

from typing import Any

import pytest

from k8sfromscratch.core.containers.cdi import apply_cdi_devices, list_cdi_names
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.runtime_config import ContainerDevices, Device, Mount


def describe(*devices: tuple[str, Any], **edits: Any) -> Any:
    listed = [{"name": name, "containerEdits": own} for name, own in devices]
    return {"kind": "example.com/gpu", "devices": listed, "containerEdits": edits}


def test_the_edits_of_a_file_apply_once() -> None:
    spec = describe(
        ("0", {"deviceNodes": [{"path": "/dev/gpu0"}], "env": ["A=0"]}),
        ("1", {"deviceNodes": [{"path": "/dev/gpu1", "hostPath": "/dev/x", "permissions": "rw"}]}),
        ("2", {"env": ["B=2"]}),
        mounts=[{"hostPath": "/opt/gpu", "containerPath": "/gpu", "options": ["ro", "rbind", "rslave"]}],
        additionalGids=[44],
    )
    wanted = ContainerDevices(env={"C": "3"}, cdi_devices=("example.com/gpu=0", "example.com/gpu=1"))
    assert apply_cdi_devices(wanted, [spec]) == ContainerDevices(
        env={"C": "3", "A": "0"},
        devices=(Device("/dev/gpu0", "/dev/gpu0", "rwm"), Device("/dev/gpu1", "/dev/x", "rw")),
        mounts=(Mount("/gpu", "/opt/gpu", True, "HostToContainer"),),
        groups=(44,),
    )


def test_later_files_have_priority() -> None:
    specs = [describe(("0", {"env": ["A=old"]})), describe(("0", {"env": ["A=new"]}))]
    assert apply_cdi_devices(ContainerDevices(cdi_devices=("example.com/gpu=0",)), specs).env == {"A": "new"}


@pytest.mark.parametrize(
    ("specs", "message"),
    [
        ([], "CDI device injection failed: unresolvable CDI devices example.com/gpu=0"),
        ([describe(("0", {"hooks": [{"path": "/x"}]}))], "has hooks, which only"),
        ([describe(("0", {}), mounts=[{"type": "tmpfs"}])], "has a mount of the type tmpfs, which only"),
        ([describe(("0", {}), mounts=[{"options": ["noexec"]}])], "has a mount with the option noexec, which only"),
    ],
)
def test_devices_that_cannot_be_added(specs: list[Any], message: str) -> None:
    with pytest.raises(DevicesUnavailable, match=message):
        apply_cdi_devices(ContainerDevices(cdi_devices=("example.com/gpu=0",)), specs)


def test_names_in_annotations() -> None:
    annotations = {"cdi.k8s.io/gpu": "example.com/gpu=1, example.com/gpu=0", "other": "x"}
    assert list_cdi_names(["example.com/gpu=0"], annotations) == ("example.com/gpu=0", "example.com/gpu=1")
