"""The order in which the kubelet calls a CSI driver that fails."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import grpc
import pytest

from k8sfromscratch.components.kubelet.volumes.csi_drivers import CsiDrivers
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume
from k8sfromscratch.components.kubelet.volumes.csi_mounter import CsiMounter, MountRequest
from k8sfromscratch.node_interfaces.csi.driver import DriverError


@pytest.mark.parametrize("code", [grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.INVALID_ARGUMENT])
def test_a_volume_is_staged_again_after_a_failed_unstaging(tmp_path: Path, code: grpc.StatusCode) -> None:
    """The driver may have unmounted it. The next pod would then write into the empty directory on the node."""
    calls: list[str] = []
    volume = CsiVolume("driver", "handle", "pv")

    async def replace_pod() -> None:
        has_failed = asyncio.Event()

        async def call(_: str, method: str, **fields: Any) -> None:
            calls.append(method)
            if method == "NodeUnstageVolume":
                has_failed.set()
                raise DriverError(code, "the disk has not responded")

        drivers = cast(CsiDrivers, {volume.driver: SimpleNamespace(call=call)})
        mounter = CsiMounter(CsiLayout(tmp_path, "node-1"), drivers, lambda: None)
        async with asyncio.TaskGroup() as tasks:
            releasing = tasks.create_task(mounter.run())
            await mounter.mount(MountRequest(volume, "first", {}, must_stage=True))
            await mounter.unmount(volume, "first")
            await has_failed.wait()
            await mounter.mount(MountRequest(volume, "second", {}, must_stage=True))
            releasing.cancel()

    asyncio.run(replace_pod())
    assert calls[-3:] == ["NodeUnstageVolume", "NodeStageVolume", "NodePublishVolume"]
