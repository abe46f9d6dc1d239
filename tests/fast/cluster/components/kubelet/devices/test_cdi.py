"""CDI devices on runtimes that do not support them: the kubelet converts the files of the drivers."""

import json

import pytest

from k8sfromscratch.components.kubelet.devices.cdi import resolve_cdi
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.runtime_config import ContainerDevices, Device, Mount
from k8sfromscratch.node_interfaces.cri.interface import RuntimeVersion

OLD = RuntimeVersion("containerd", "1.6.20~ds1")


@pytest.fixture
def directories(tmp_path):
    """The first device is defined in both directories. The second one has priority."""
    gpu = {"env": ["GPU=old"]}
    new = {
        "env": ["GPU=0"],
        "deviceNodes": [{"path": "/dev/gpu0"}, {"path": "/dev/gpu", "hostPath": "/dev/null", "permissions": "r"}],
        "mounts": [{"hostPath": "/opt/gpu", "containerPath": "/gpu", "options": ["ro", "bind"]}],
    }
    hooked = {"hooks": [{"hookName": "createContainer", "path": "/bin/true"}]}
    for name, devices in {
        "etc": [{"name": "0", "containerEdits": gpu}],
        "run": [{"name": "0", "containerEdits": new}, {"name": "1", "containerEdits": hooked}],
    }.items():
        (tmp_path / name).mkdir()
        spec = {"cdiVersion": "0.5.0", "kind": "example.com/gpu", "devices": devices}
        if name == "run":
            spec["containerEdits"] = {"env": ["LIBRARY=/gpu"]}
        (tmp_path / name / "gpu.json").write_text(json.dumps(spec))
    (tmp_path / "run" / "broken.yaml").write_text("{")
    return tmp_path / "etc", tmp_path / "run", tmp_path / "missing"


def test_new_runtimes_get_the_names(directories):
    wanted = ContainerDevices(cdi_devices=("example.com/gpu=0",))
    for runtime in (RuntimeVersion("containerd", "v2.1.9"), RuntimeVersion("docker", "20.10.1")):
        assert resolve_cdi(wanted, runtime, directories) is wanted


def test_old_versions_of_containerd_get_the_contents(directories):
    wanted = ContainerDevices(env={"A": "b"}, cdi_devices=("example.com/gpu=0",))
    assert resolve_cdi(wanted, OLD, directories) == ContainerDevices(
        env={"A": "b", "LIBRARY": "/gpu", "GPU": "0"},
        mounts=(Mount("/gpu", "/opt/gpu", readonly=True),),
        devices=(Device("/dev/gpu0", "/dev/gpu0", "rwm"), Device("/dev/gpu", "/dev/null", "r")),
    )


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("example.com/gpu=1", "has hooks, which only containerd 1.7 and Docker 25 support"),
        ("example.com/gpu=2", "unresolvable CDI devices example.com/gpu=2"),
        ("example.com/nic=0", "unresolvable CDI devices example.com/nic=0"),
    ],
)
def test_devices_that_cannot_be_converted(directories, name, message):
    with pytest.raises(DevicesUnavailable, match=message):
        resolve_cdi(ContainerDevices(cdi_devices=(name,)), OLD, directories)
