"""Watchers miss no event while objects are written, their definition changes and the encryption key is rotated.

A watcher reads slowly, continues at its last version, and lists again after 410. `KFS_WATCH_SEEDS` sets the seeds.
"""

import asyncio
import base64
import os
import random
from contextlib import aclosing, suppress
from pathlib import Path

import pytest

from k8sfromscratch.api.errors import Gone, NotFound
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, SECRETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.provisioning.files import render
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.virtual import run_virtual
from tests.support.seeds import list_seeds

THINGS = Resource(group="example.org", version="v1", kind="Thing", plural="things", namespaced=True)
DEFINITION = {
    "metadata": {"name": THINGS.group_resource},
    "spec": {
        "group": THINGS.group,
        "scope": "Namespaced",
        "names": {"plural": THINGS.plural, "kind": THINGS.kind},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        ],
    },
}


def read_version(obj: dict) -> int:
    return int(obj["metadata"]["resourceVersion"])


class Watcher:
    def __init__(self, client: Client, resource: Resource, rng: random.Random) -> None:
        self._client, self.resource, self._rng = client, resource, rng
        self.version = 0
        self.periods: list[tuple[int, int, list[int]]] = []
        """For each watch: its first and last version, and the versions of the written objects that it has reported."""

    async def run(self) -> None:
        while True:
            self.version = read_version(await self._client.list(self.resource, "default"))
            with suppress(Gone):
                while True:
                    await self._watch()

    async def _watch(self) -> None:
        start, seen = self.version, []
        events = self._client.watch(self.resource, "default", resource_version=str(start), timeout_s=5)
        try:
            async with aclosing(events):
                async for event in events:
                    self.version = read_version(event.object)
                    seen += [self.version] if event.type in ("ADDED", "MODIFIED") else []
                    await asyncio.sleep(self._rng.choice((0, 0, 0.01, 2)))
        finally:
            self.periods.append((start, self.version, seen))


@pytest.mark.parametrize("seed", list_seeds(int(os.environ.get("KFS_WATCH_SEEDS", "2"))))
def test_a_watch_reports_all_writes_up_to_its_last_version(api_server: ServeApi, tmp_path: Path, seed: int) -> None:
    rng, file, keys = random.Random(seed), tmp_path / "encryption.yaml", list[tuple[str, str]]()
    written: dict[Resource, list[int]] = {THINGS: [], SECRETS: []}

    def add_key() -> None:
        keys.insert(0, (f"key{len(keys)}", base64.b64encode(rng.randbytes(32)).decode()))
        file.write_text(render("encryption.yaml.j2", keys=keys))

    async def change(api: Api, name: str) -> None:
        resource, mark = rng.choice(list(written)), f"m{rng.getrandbits(64)}"
        match rng.randrange(12):
            case 0:
                patch = {"spec": {"names": {"shortNames": [mark]}}}
                await api.client.patch(CUSTOM_RESOURCE_DEFINITIONS, THINGS.group_resource, patch)
            case 1 if name == "a":
                add_key()
                assert await api.server.encryption.reload()
            case 2:
                with suppress(NotFound):
                    await api.client.delete(resource, name, "default")
            case _:
                metadata = {"name": name, "namespace": "default", "labels": {"mark": mark}}
                obj = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}
                written[resource].append(read_version(await api.client.apply(resource, obj, field_manager="test")))

    async def main(env: Env) -> None:
        add_key()
        async with api_server(env, encryption_provider_config=str(file)) as api, asyncio.TaskGroup() as tasks:
            await api.client.create(CUSTOM_RESOURCE_DEFINITIONS, DEFINITION)
            await asyncio.sleep(1)
            watchers = [Watcher(api.client, resource, rng) for resource in [*written] * 3]
            running = [tasks.create_task(watcher.run()) for watcher in watchers]
            for _ in range(60):
                await asyncio.sleep(rng.choice((0, 0, 0.001, 1)))
                await asyncio.gather(*(change(api, name) for name in "abc"[: rng.randint(1, 3)]))
            await asyncio.sleep(120)
            for task in running:
                task.cancel()
        for watcher in watchers:
            versions = sorted(written[watcher.resource])
            assert watcher.version >= versions[-1] and any(seen for _, _, seen in watcher.periods)
            for start, end, seen in watcher.periods:
                assert seen == [version for version in versions if start < version <= end]

    run_virtual(main, seed)
