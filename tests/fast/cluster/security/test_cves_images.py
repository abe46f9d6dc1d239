"""CVE-2019-11245: a container ran as root if its image was on the node already, because its user was then unknown."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.images.credentials import ImageCredentials
from k8sfromscratch.components.kubelet.images.pull import Images
from k8sfromscratch.components.kubelet.images.records import ImageRecords
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.sources.objects import Sources
from tests.support.fakes.pod_machine import make_pod


class Runtime:
    """Has the image only after a pull."""

    def __init__(self) -> None:
        self.pulled = False

    async def image(self, name: str) -> Any:
        return SimpleNamespace(id="sha256:1", uid=1000, username="", size_bytes=1) if self.pulled else None

    async def pull_image(self, name: str, credentials: Any) -> None:
        self.pulled = True

    async def images(self) -> list[Any]:
        return []


def test_cve_2019_11245_the_user_of_an_image_that_is_present(tmp_path: Path) -> None:
    client: Any = None
    events: Any = SimpleNamespace(event=lambda *_words: None)
    runtime: Any = Runtime()
    pod = make_pod({"name": "app", "image": "app:1"})
    credentials = ImageCredentials(Sources(client, Env()), events, tmp_path)
    measurements = Measurements(CollectorRegistry())
    images = Images(runtime, events, Env(), credentials, ImageRecords(tmp_path), measurements)

    async def main() -> None:
        first = await images.ensure(pod, pod["spec"]["containers"][0])
        assert await images.ensure(pod, pod["spec"]["containers"][0]) == first
        assert first.user.uid == 1000

    asyncio.run(main())
