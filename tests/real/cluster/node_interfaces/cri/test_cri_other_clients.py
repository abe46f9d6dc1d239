"""Requests to cri-dockerd and cri-native that our kubelet does not send, but crictl and upstream's kubelet do."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from k8sfromscratch.linux.mounts import mount_points
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.cri_services import IMAGE_METHODS
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from tests.support.runtimes.private_containerd import BUSYBOX, PrivateContainerd

SANDBOX = {"metadata": {"name": "web", "namespace": "default", "uid": "other-clients"}, "labels": {"of": "others"}}


class Pod:
    """A sandbox, and a client without the rules of our kubelet."""

    def __init__(self, daemon: PrivateContainerd, channel: grpc.Channel) -> None:
        self.daemon, self._channel = daemon, channel
        self.id = self.call("RunPodSandbox", config=SANDBOX).pod_sandbox_id

    def call(self, method: str, **fields: Any) -> Any:
        path = f"/runtime.v1.{'Image' if method in IMAGE_METHODS else 'Runtime'}Service/{method}"
        answer = self._channel.unary_unary(path)(getattr(messages, f"{method}Request")(**fields).SerializeToString())
        return getattr(messages, f"{method}Response").FromString(answer)

    def create(self, name: str, **fields: Any) -> str:
        config = {"metadata": {"name": name}, "image": {"image": BUSYBOX}, "command": ["sleep", "1000"], **fields}
        return str(
            self.call("CreateContainer", pod_sandbox_id=self.id, config=config, sandbox_config=SANDBOX).container_id
        )

    def start(self, name: str, **fields: Any) -> str:
        container_id = self.create(name, **fields)
        self.call("StartContainer", container_id=container_id)
        return container_id

    def run(self, container_id: str, script: str) -> str:
        result = self.call("ExecSync", container_id=container_id, cmd=["sh", "-c", f"({script}) 2>&1"], timeout=120)
        return str(result.stdout.decode())


@pytest.fixture(scope="module", params=["docker", "native"])
def pod(request: Any) -> Iterator[Pod]:
    daemon: PrivateContainerd = request.getfixturevalue(request.param)
    with grpc.insecure_channel(daemon.endpoint) as channel:
        made = Pod(daemon, channel)
        yield made
        made.call("RemovePodSandbox", pod_sandbox_id=made.id)
    assert not [point for point in mount_points(daemon.base) if "image-mounts" in str(point)]


def test_the_runtime_names_its_cgroup_driver(pod: Pod) -> None:
    assert pod.call("RuntimeConfig").linux.cgroup_driver == cri.CGROUP_DRIVERS["cgroupfs"]


def test_filters_select_containers_and_their_usage(pod: Pod) -> None:
    labels = {"test": "filters"}
    running, created = pod.start("running", labels=labels), pod.create("created", labels=labels)

    def list_ids(**wanted: Any) -> set[str]:
        return {c.id for c in pod.call("ListContainers", filter={"label_selector": labels, **wanted}).containers}

    def list_measured(**wanted: Any) -> list[str]:
        return [stats.attributes.id for stats in pod.call("ListContainerStats", filter=wanted).stats]

    assert list_ids(pod_sandbox_id=pod.id[:12]) == {running, created}
    assert list_ids(state={"state": cri.CONTAINER_CREATED}) == list_ids(id=created[:12]) == {created}
    assert list_measured(label_selector=labels) == list_measured(id=running) == [running]
    assert list_measured(label_selector={"test": "other"}) == list_measured(pod_sandbox_id="other") == []
    stats = pod.call("ContainerStats", container_id=running).stats
    assert (stats.attributes.id, stats.cpu.timestamp > 0, stats.memory.timestamp > 0) == (running, True, True)
    for state, ids in ((cri.SANDBOX_READY, [pod.id]), (cri.SANDBOX_READY + 1, [])):
        wanted = {"label_selector": SANDBOX["labels"], "state": {"state": state}}
        assert [sandbox.id for sandbox in pod.call("ListPodSandbox", filter=wanted).items] == ids


def test_a_container_without_a_seccomp_profile_is_unconfined(pod: Pod) -> None:
    for name, security, mode in (("absent", {}, "0"), ("empty", {"seccomp": {}}, "2")):
        container_id = pod.start(name, linux={"security_context": security})
        assert pod.run(container_id, "grep Seccomp: /proc/self/status").split()[1] == mode


def test_a_container_mounts_an_image_and_its_status_lists_the_mounts(pod: Pod, tmp_path: Path) -> None:
    image = {"image": {"image": BUSYBOX}, "readonly": True}
    mounts = [
        {"container_path": "/host", "host_path": str(tmp_path)},
        {"container_path": "/whole", **image},
        {"container_path": "/part", "image_sub_path": "bin", **image},
    ]
    container_id = pod.start("mounts", mounts=mounts)
    output = pod.run(container_id, "/whole/bin/busybox ls /part/busybox; touch /whole/x")
    assert output == "/part/busybox\ntouch: /whole/x: Read-only file system\n"
    status = pod.call("ContainerStatus", container_id=container_id).status
    image_id = pod.call("ImageStatus", image={"image": BUSYBOX}).image.id
    assert [(m.container_path, m.readonly, m.image.image_ref) for m in status.mounts] == [
        ("/host", False, ""),
        ("/whole", True, image_id),
        ("/part", True, image_id),
    ]
    assert (status.mounts[0].host_path, status.image_id) == (str(tmp_path), image_id)


@pytest.mark.parametrize(
    ("mount", "problem"),
    [
        ({"readonly": False}, "must be read-only"),
        ({"image": {"image": "missing:1"}}, "not found"),
        ({"image_sub_path": "missing"}, "cannot mount missing of image"),
        ({"image_sub_path": "../.."}, "cannot mount ../.. of image"),
        ({"recursive_read_only": True}, "not supported"),
    ],
)
def test_invalid_mounts_are_rejected(pod: Pod, mount: dict[str, Any], problem: str) -> None:
    with pytest.raises(grpc.RpcError, match=problem):
        pod.create("invalid", mounts=[{"container_path": "/a", "image": {"image": BUSYBOX}, "readonly": True, **mount}])


def test_a_group_without_a_user_is_rejected(pod: Pod) -> None:
    with pytest.raises(grpc.RpcError, match="without user"):
        pod.create("group", linux={"security_context": {"run_as_group": {"value": 7}}})


def test_stopping_an_unknown_container_succeeds(pod: Pod) -> None:
    assert pod.call("StopContainer", container_id="0" * 64) == messages.StopContainerResponse()


def test_several_clients_remove_an_image_at_the_same_time(pod: Pod, tmp_path: Path) -> None:
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / "file").write_text("content")
    layer = make_layer(tmp_path / "tree", tmp_path / "layer.tar.gz")
    for tag in "12":
        write_archive(tmp_path / "image.tar", f"example.com/removed:{tag}", [layer], ImageConfig())
        pod.daemon.load_image(tmp_path / "image.tar")
    image = {"image": pod.call("ImageStatus", image={"image": "example.com/removed:1"}).image.id}

    def remove(_: int) -> bool:
        pod.call("RemoveImage", image=image)
        return not pod.call("ImageStatus", image=image).HasField("image")

    with ThreadPoolExecutor(5) as threads:
        assert all(threads.map(remove, range(5)))
