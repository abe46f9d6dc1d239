"""The pods, images and registries of one tenant do not exhaust the kubelet or delay other tenants."""

import asyncio
import os
import threading
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.cri_dockerd.docker_state import convert_image
from k8sfromscratch.components.cri_native.containers import _parse_signal
from k8sfromscratch.components.kubelet.images import pull_slots
from k8sfromscratch.components.kubelet.images.credentials import ImageCredentials
from k8sfromscratch.components.kubelet.images.pull import Images
from k8sfromscratch.components.kubelet.images.records import ImageRecords
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from k8sfromscratch.components.kubelet.sources import objects
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes import pod_volumes, volume_files
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.containers.environment import ConfigError, Reference
from k8sfromscratch.core.containers.runtime_config import Resources
from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.linux import mounts
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure
from tests.support.fakes.pod_machine import make_pod
from tests.support.faults.virtual import run_virtual

MIB = 1 << 20


def build_pod(namespace: str, uid: str, image: str = "app") -> Object:
    pod = make_pod({"name": "app", "image": image})
    pod["metadata"] |= {"namespace": namespace, "uid": uid}
    return pod


class LargeObjects:
    """An apiserver in which each ConfigMap and Secret has a key of almost 1 MiB."""

    def __init__(self) -> None:
        self.requests, self._found = 0, {"data": {"k": "AAAA" * (MIB // 4 - 2048)}}

    async def get(self, *_: object) -> Object:
        self.requests += 1
        return self._found


def test_a_slow_registry_delays_only_its_own_pulls_of_that_namespace(tmp_path: Path) -> None:
    started: list[str] = []

    async def pull_image(name: str, credentials: object) -> None:
        started.append(name)
        await asyncio.Event().wait()

    async def find_nothing(name: str) -> None:
        return None

    async def main(env: Env) -> None:
        events: Any = SimpleNamespace(event=lambda *_: None)
        runtime: Any = SimpleNamespace(pull_image=pull_image, image=find_nothing)
        credentials = ImageCredentials(Sources(LargeObjects(), env), events, tmp_path)
        images = Images(runtime, events, env, credentials, ImageRecords(tmp_path), Measurements(CollectorRegistry()))
        wanted = [
            *(("a", f"slow.example/a:{tag}") for tag in "123"),
            ("a", "fast.example/a:1"),
            ("b", "slow.example/b:1"),
        ]
        pods = [build_pod(namespace, image, image) for namespace, image in wanted]
        pulls = [asyncio.create_task(images.ensure(pod, pod["spec"]["containers"][0])) for pod in pods]
        await asyncio.sleep(1)
        for pull in pulls:
            pull.cancel()

    run_virtual(main)
    assert started == ["slow.example/a:1", "slow.example/a:2", "fast.example/a:1", "slow.example/b:1"]


def test_the_pulls_of_a_node_have_a_limit_that_leaves_room_for_each_namespace() -> None:
    slots, running = pull_slots.PullSlots(), list[str]()

    async def pull(namespace: str, registry: str) -> None:
        async with slots.hold(namespace, registry):
            running.append(namespace)
            try:
                await asyncio.Event().wait()
            finally:
                running.remove(namespace)

    async def main(env: Env) -> None:
        pulls = [asyncio.create_task(pull(namespace, f"{n}.example")) for namespace in "ab" for n in range(20)]
        await asyncio.sleep(1)
        assert (running.count("a"), running.count("b")) == (6, 2)
        for task in pulls[:20]:
            task.cancel()
        await asyncio.sleep(1)
        assert running == ["b"] * 6
        for task in pulls:
            task.cancel()

    run_virtual(main)


def test_the_volumes_of_a_namespace_in_memory_have_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(volume_files, "NAMESPACE_MEMORY_BYTES_MAX", 2 * MIB)

    async def main(env: Env) -> None:
        files = volume_files.VolumeFiles(Sources(LargeObjects(), env))

        async def build(pod: Object, copies: int) -> None:
            items = [{"key": "k", "path": str(number)} for number in range(copies)]
            async with files.build(pod, {"name": "v", "secret": {"name": "large", "items": items}}, {}, (), 60):
                pass

        first, second = build_pod("a", "1"), build_pod("a", "2")
        with pytest.raises(ConfigError, match="its files need more than 2 MiB"):
            await build(first, 3)
        for _ in range(2):  # an update replaces the files
            await build(first, 2)
        with pytest.raises(ConfigError, match='namespace "a" need more than 2 MiB'):
            await build(second, 1)
        await build(build_pod("b", "3"), 2)
        files.forget_pod("1")
        await build(second, 2)

    run_virtual(main)


def test_large_volumes_need_little_memory() -> None:
    copies = {"name": "large", "items": [{"key": "k", "path": str(number)} for number in range(1000)]}
    picks = [{"configMap": {"name": str(n), "optional": True, "items": [{"key": "x", "path": "x"}]}} for n in range(99)]

    async def main(env: Env) -> None:
        files, pod = volume_files.VolumeFiles(Sources(LargeObjects(), env)), build_pod("a", "1")
        async with files.build(pod, {"name": "copies", "configMap": copies}, {}, (), 60) as built:
            assert built.size_bytes > 990 * MIB and len({id(file.content) for file in built.files.values()}) == 1
        async with files.build(pod, {"name": "picks", "projected": {"sources": picks}}, {}, (), 60) as built:
            assert built.files == {}

    run_virtual(main)


@pytest.mark.parametrize("free", [{"f_bavail": 2100}, {"f_favail": 2001}], ids=["bytes", "inodes"])
def test_a_large_volume_waits_for_room_and_counts_as_ephemeral_storage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, free: dict[str, int]
) -> None:
    disk = {"f_frsize": 4096, "f_blocks": 10_000, "f_bavail": 3000, "f_files": 10_000, "f_favail": 3000}
    state = SimpleNamespace(**disk | free)
    monkeypatch.setattr(volume_files, "LARGE_POD_BYTES", MIB)
    monkeypatch.setattr(os, "fstatvfs", lambda _: state)
    pod, items = build_pod("a", "1"), [{"key": "k", "path": path} for path in "ab"]
    pod["spec"]["volumes"] = [{"name": "v", "configMap": {"name": "large", "items": items}}]

    async def main() -> None:
        volumes = pod_volumes.Volumes(tmp_path, Sources(LargeObjects(), Env()), None, Measurements(CollectorRegistry()))
        with pytest.raises(MountFailure, match="waiting for room"):
            await volumes.set_up(pod, {}, ())
        vars(state).update(disk)
        await volumes.set_up(pod, {}, ())
        vars(state).update(free)
        await volumes.set_up(pod, {}, (), is_refresh=True)  # unchanged files need no room
        runtime: Any = SimpleNamespace(usage=lambda: asyncio.sleep(0, []))
        assert (await measure_storage([pod], runtime, tmp_path, tmp_path))["1"].volumes["v"] > MIB

    asyncio.run(main())


def test_a_restarted_kubelet_counts_existing_volumes_and_updates_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each volume needs 8 KiB and 3 bytes. The running pod has two, and the Secret of the first one is deleted."""
    monkeypatch.setattr(mounts, "mount_tmpfs", lambda *_, **__: None)
    contents = {"deleted": "AAAA", "token": "AAAA"}

    async def get(resource: object, name: str, namespace: str) -> Object:
        if name not in contents:
            raise NotFound(name)
        return {"data": {"k": contents[name]}}

    def build(uid: str, *names: str) -> Object:
        pod, items = build_pod("a", uid), [{"key": "k", "path": "folder/k"}]
        pod["spec"]["volumes"] = [{"name": name, "secret": {"secretName": name, "items": items}} for name in names]
        return pod

    async def main(env: Env) -> None:
        def start() -> pod_volumes.Volumes:
            sources = Sources(SimpleNamespace(get=get), env)
            return pod_volumes.Volumes(tmp_path, sources, None, Measurements(CollectorRegistry()))

        running, new = build("1", "deleted", "token"), build("2", "token")
        await start().set_up(running, {}, ())
        del contents["deleted"]
        contents["token"] = "bmV3"
        monkeypatch.setattr(volume_files, "NAMESPACE_MEMORY_BYTES_MAX", 1)
        volumes = start()
        with pytest.raises(MountFailure, match='"deleted" not found'):
            await volumes.set_up(running, {}, (), is_refresh=True)
        assert (tmp_path / "pods/1/volumes/kubernetes.io~secret/token/folder/k").read_text() == "new"
        monkeypatch.setattr(volume_files, "NAMESPACE_MEMORY_BYTES_MAX", 3 * 8195 - 1)
        with pytest.raises(MountFailure, match='namespace "a" need more than'):
            await volumes.set_up(new, {}, ())
        monkeypatch.setattr(volume_files, "NAMESPACE_MEMORY_BYTES_MAX", 3 * 8195)
        await volumes.set_up(new, {}, ())

    run_virtual(main)


def test_a_canceled_set_up_ends_after_the_thread_that_writes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    started, may_end = threading.Event(), threading.Event()
    monkeypatch.setattr(pod_volumes, "write_files", lambda *_, **__: (started.set(), may_end.wait()))

    async def main() -> None:
        pod, sources = build_pod("a", "1"), Sources(LargeObjects(), Env())
        pod["spec"]["volumes"] = [{"name": "v", "configMap": {"name": "large"}}]
        volumes = pod_volumes.Volumes(tmp_path, sources, None, Measurements(CollectorRegistry()))
        setting_up = asyncio.create_task(volumes.set_up(pod, {}, ()))
        try:
            assert await asyncio.to_thread(started.wait, 120)
            setting_up.cancel()
            for _ in range(20):
                await asyncio.sleep(0)
            assert not setting_up.done()
        finally:
            may_end.set()
        with pytest.raises(asyncio.CancelledError):
            await setting_up

    asyncio.run(main())


def test_the_kubelet_holds_a_limited_number_of_bytes_of_objects() -> None:
    async def main(env: Env) -> None:
        apiserver = LargeObjects()
        sources, references = Sources(apiserver, env), [Reference("ConfigMap", str(n), False) for n in range(1000)]
        with pytest.raises(ConfigError, match="more than 64 MiB together"):
            await sources.fetch("a", references)
        assert apiserver.requests == 65
        await sources.fetch("a", references[:64])
        assert apiserver.requests >= 65 + 64 - objects.CACHE_BYTES_MAX // MIB

    run_virtual(main)


@pytest.mark.parametrize("user", ["1" * 30, "²", "u" * 100_000], ids=["digits", "superscript", "long"])
def test_no_image_breaks_the_list_of_docker(user: str) -> None:
    image = {"Id": "1", "RepoTags": ["a:1", "A:1"], "RepoDigests": None, "Size": 1, "Config": {"User": user}}
    (listed,) = messages.ListImagesResponse(images=[convert_image(image)]).images
    assert (listed.username, list(listed.repo_tags)) == (user[:256], ["docker.io/library/a:1"])


def test_a_repository_has_at_most_255_characters() -> None:
    assert parse_image_name(f"example.com/{'a' * 255}").path == "a" * 255
    with pytest.raises(ValueError, match="must not be more than 255 characters"):
        parse_image_name(f"example.com/{'a' * 256}")


def test_a_container_can_be_stopped_whatever_signal_its_image_names() -> None:
    assert [_parse_signal(name) for name in ("3", "quit", "SIGUSR1", "37")] == [3, 3, 10, 37]
    assert {_parse_signal(name) for name in ("²", "999", "0", "9" * 30, "", "_IGN")} == {15}


def test_a_limit_that_fits_into_no_request_is_an_error_of_its_container() -> None:
    async def main() -> None:
        runtime = CriRuntime("unix:///missing")
        try:
            with pytest.raises(RuntimeFailure, match="cannot contain a value of the pod"):
                await runtime.update_resources("1", Resources(cpu_quota_us=2**64))
        finally:
            await runtime.close()

    asyncio.run(main())
