"""What only dockerd and `cri_dockerd` do. `test_cri_servers` runs the most important tests of all runtimes with them."""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.images.image_service import ImageService
from k8sfromscratch.machine_tool.packages import parse_comment, read_docker
from k8sfromscratch.native_runtime.image_archive import read_images
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, make_layer, write_archive
from k8sfromscratch.provisioning.images.transfer import DockerImages, send_images
from tests.support.cluster.node_interfaces.cri_containerd import against, running, sandbox, start
from tests.support.runtimes.busybox_image import make_busybox_layer
from tests.support.runtimes.private_containerd import PrivateContainerd

__all__ = ["sandbox"]


@pytest.fixture
def containerd(docker: PrivateContainerd) -> PrivateContainerd:
    return docker


def test_images_that_no_registry_provides_stay(containerd: PrivateContainerd) -> None:
    """The kubelet removes unused images if the disk is full, but not these."""

    async def main() -> None:
        service, runtime = ImageService(containerd.endpoint), CriRuntime(containerd.endpoint)
        try:
            assert await service.pinned_images() == {image.id for image in await runtime.images()} != set()
            assert await service.image_directory() == containerd.base / "docker"
        finally:
            await service.close()
            await runtime.close()

    asyncio.run(main())


def test_a_container_can_be_removed_by_several_requests_at_once(containerd: PrivateContainerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(runtime, sandbox_id, sandbox)
            await asyncio.gather(*(runtime.remove_container(container_id) for _ in range(5)))
            assert await runtime.list_containers() == []

    against(containerd, story)


def test_kfs_image_load_sends_only_missing_layers(containerd: PrivateContainerd, tmp_path: Path) -> None:
    def command(line: str) -> list[str]:
        return ["sh", "-c", f"export DOCKER_HOST=unix://{containerd.base}/docker.sock; {line}"]

    def send(*names: str) -> int:
        """Returns the number of layers that were sent."""
        layers = []
        for name in names:
            (tmp_path / name).mkdir(exist_ok=True)
            (tmp_path / name / name).write_text(name)
            layers.append(make_layer(tmp_path / name, tmp_path / f"{name}.tar.gz"))
        write_archive(tmp_path / "image.tar", "docker.io/library/app:1", layers, ImageConfig())
        sent = send_images(command, read_images(tmp_path / "image.tar"), lambda *_: None, DockerImages())
        return 0 if sent is None else sent.layers

    assert [send("a", "b"), send("a", "b"), send("a", "b", "c"), send("c", "b")] == [2, 0, 1, 2]
    assert "docker.io/library/app:1" in {image.reference for image in DockerImages().list_images(command)}


def test_an_image_keeps_the_list_of_its_packages(
    containerd: PrivateContainerd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{containerd.base}/docker.sock")
    reference, url = "docker.io/library/listed:1", "pkg:pypi/a@1"
    write_archive(tmp_path / "image.tar", reference, [make_busybox_layer(tmp_path)], ImageConfig(comment=url))
    containerd.load_image(tmp_path / "image.tar")
    found = {name: parse_comment(comment) for name, _, comment in read_docker()}
    assert (found["listed:1"], found["busybox:latest"]) == ([url], [])
