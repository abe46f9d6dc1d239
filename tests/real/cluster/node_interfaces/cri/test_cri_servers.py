"""The most important tests of `test_cri_containerd` with our own CRI servers: `cri_dockerd` and `cri_native`.

KFS_RUNTIME=docker or KFS_RUNTIME=native runs all tests of this folder, and those of the kubelet, with one of them.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.node_interfaces.cri.cdi_files import CDI_DIRECTORIES
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure
from tests.support.cluster.node_interfaces.cri_containerd import (
    against,
    running,
    sandbox,
    start,
    test_a_container_is_created_started_stopped_and_removed,
    test_a_restart_of_the_runtime_stops_no_container_and_loses_no_exit_code,
    test_commands_in_a_container,
    test_limits_mounts_and_security_settings_are_applied,
)
from tests.support.runtimes.private_containerd import PrivateContainerd

__all__ = [
    "sandbox",
    "test_a_container_is_created_started_stopped_and_removed",
    "test_a_restart_of_the_runtime_stops_no_container_and_loses_no_exit_code",
    "test_commands_in_a_container",
    "test_limits_mounts_and_security_settings_are_applied",
]


@pytest.fixture(params=["docker", "native"])
def containerd(request: Any) -> PrivateContainerd:
    daemon: PrivateContainerd = request.getfixturevalue(request.param)
    return daemon


def test_a_container_gets_cdi_devices(containerd, sandbox, tmp_path: Path) -> None:
    (tmp_path / "library").write_text("installed")
    node = {"path": "/dev/example0", "hostPath": "/dev/null"}
    mount = {"hostPath": str(tmp_path), "containerPath": "/example", "options": ["ro", "nosuid", "nodev", "bind"]}
    content = {
        "cdiVersion": "0.6.0",
        "kind": "example.com/device",
        "devices": [{"name": "0", "containerEdits": {"deviceNodes": [node], "env": ["DEVICE=0"]}}],
        "containerEdits": {"mounts": [mount], "additionalGids": [4242]},
    }
    file = Path(CDI_DIRECTORIES[-1], f"{tmp_path.name}.json")
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(content))

    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            devices = ("example.com/device=0",)
            container_id = await start(runtime, sandbox_id, sandbox, cdi_devices=devices)
            script = "echo lost >/dev/example0; touch /example/x; cat /example/library; echo $DEVICE; id -G"
            result = await runtime.exec_sync(container_id, ["sh", "-c", script], 60)
            assert result.stdout.split() == [b"installed0", b"0", b"4242"], result
            assert b"Read-only file system" in result.stderr
            with pytest.raises(RuntimeFailure, match=r"unresolvable CDI devices example.com/device=1"):
                await start(runtime, sandbox_id, sandbox, name="other", cdi_devices=("example.com/device=1",))

    try:
        against(containerd, story)
    finally:
        file.unlink()
