"""What the kubelet reports and refuses for the volumes of claims."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import grpc
import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.volumes.attachments import Attachments
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume
from k8sfromscratch.components.kubelet.volumes.expansion import NodeExpansion, Resize
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.volumes import csi, expansion
from k8sfromscratch.node_interfaces.csi.driver import DriverError
from tests.support.fakes.pod_volumes import make_volumes


class Objects(dict[Resource, Object]):
    """One object of each kind, behind the methods of a client."""

    def as_client(self) -> Client:
        async def get(resource: Resource, *_: str) -> Object:
            return self[resource]

        async def update(resource: Resource, body: Object, **_: str) -> Object:
            self[resource] = body
            return body

        async def patch(resource: Resource, _name: str, body: Object, **_: str) -> Object:
            return await update(resource, self[resource] | body)

        return cast(Client, SimpleNamespace(get=get, update=update, patch=patch))


def bind(claim_spec: Object, volume_spec: Object, **status: Any) -> Objects:
    metadata = {"name": "data", "uid": "c1", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = {"metadata": metadata, "spec": {"volumeName": "pv", **claim_spec}, "status": {"phase": "Bound", **status}}
    reference = {"name": "data", "namespace": "default", "uid": "c1"}
    volume = {"metadata": {"name": "pv"}, "spec": {"claimRef": reference, **volume_spec}}
    return Objects({PERSISTENT_VOLUME_CLAIMS: claim, PERSISTENT_VOLUMES: volume})


def test_a_volume_for_one_pod_has_no_second_one_also_after_a_restart_of_the_kubelet(tmp_path: Path) -> None:
    client = bind({}, {"accessModes": ["ReadWriteOncePod"], "local": {"path": str(tmp_path)}}).as_client()
    (tmp_path / "pods").mkdir()

    async def set_up_with_new_kubelet(uid: str) -> None:
        spec = {"containers": [], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
        pod = {"metadata": {"name": uid, "namespace": "default", "uid": uid}, "spec": spec}
        await make_volumes(tmp_path, client).set_up(pod, {}, ())

    async def replace_pod() -> None:
        await set_up_with_new_kubelet("first")
        with pytest.raises(MountFailure, match="ReadWriteOncePod access mode and is already in use by another pod"):
            await set_up_with_new_kubelet("second")
        await set_up_with_new_kubelet("first")
        await make_volumes(tmp_path, client).tear_down_volumes("first")
        await set_up_with_new_kubelet("second")

    asyncio.run(replace_pod())


@pytest.mark.parametrize(
    ("requested", "code", "phase"),
    [
        ("5Gi", grpc.StatusCode.PERMISSION_DENIED, expansion.NODE_INFEASIBLE),
        ("5Gi", grpc.StatusCode.DEADLINE_EXCEEDED, expansion.NODE_RESIZES),
        ("9Gi", grpc.StatusCode.PERMISSION_DENIED, expansion.NODE_RESIZES),
    ],
)
def test_a_lower_request_ends_an_expansion_that_fails(requested: str, code: grpc.StatusCode, phase: str) -> None:
    request = {"resources": {"requests": {"storage": requested}}}
    rounded_up = {"capacity": {"storage": "10Gi"}}
    objects = bind(request, rounded_up, capacity={"storage": "1Gi"}, allocatedResources={"storage": "9Gi"})

    async def resize(size_bytes: int) -> None:
        raise DriverError(code, "not now")

    async def find_resize() -> Resize:
        return resize

    events = cast(EventRecorder, SimpleNamespace(event=lambda *_: None))
    asyncio.run(NodeExpansion(objects.as_client(), events, Env()).expand({}, objects[PERSISTENT_VOLUMES], find_resize))
    assert expansion.find_phase(objects[PERSISTENT_VOLUME_CLAIMS]) == phase


@pytest.mark.parametrize(("csi_driver", "is_listed"), [(None, True), ({"spec": {"attachRequired": False}}, False)])
def test_a_volume_is_in_use_until_its_driver_needs_no_attachments(
    tmp_path: Path, csi_driver: Object | None, is_listed: bool
) -> None:
    layout, volume = CsiLayout(tmp_path, "n1"), CsiVolume("driver", "handle", "pv", is_attached=True)
    layout.record_use(volume, "pod")
    metadata = {"name": "n1", "uid": "n", "annotations": {csi.MANAGED_ATTACHMENT: "true"}}
    objects = Objects({NODES: {"metadata": metadata, "status": {"volumesInUse": [volume.unique_name]}}})
    attachments = Attachments(objects.as_client(), lambda: objects[NODES], layout, lambda _: csi_driver)

    async def report() -> None:
        reporting = asyncio.create_task(attachments.run())
        await asyncio.sleep(0)
        reporting.cancel()
        await asyncio.wait([reporting])

    asyncio.run(report())
    assert objects[NODES]["status"]["volumesInUse"] == ([volume.unique_name] if is_listed else None)
