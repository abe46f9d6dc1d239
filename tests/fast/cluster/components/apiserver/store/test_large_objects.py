"""Objects that exceed etcd's limit for a request. kube-apiserver 1.34.3 stores the same ones, and answers 500 for the others."""

import asyncio
import random
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.clock import Env, SystemClock
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.programs.etcd_task import run_etcd

MAPS = "/api/v1/namespaces/default/configmaps"
MERGE, APPLY = ({"content-type": f"application/{name}"} for name in ("merge-patch+json", "apply-patch+yaml"))


def _build_map(name: str, keys: int) -> Object:
    """Each key needs 206 bytes, and as many in `managedFields`."""
    data = {f"{number:0200}": "" for number in range(keys)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def test_an_object_loses_its_managed_fields_or_is_rejected(api_server: ServeApi, tmp_path: Path) -> None:
    async def test() -> None:
        async with (
            run_etcd(tmp_path) as storage,
            api_server(Env(SystemClock(), random.Random(1)), storage=storage) as api,
        ):
            for name in "bcd":
                await api.json("POST", MAPS, _build_map(name, 1), status=201)
            for written in (
                await api.json("POST", MAPS, _build_map("a", 5000), status=201),
                await api.json("PUT", f"{MAPS}/b", _build_map("b", 5000), status=200),
                await api.json("PATCH", f"{MAPS}/c", _build_map("c", 5000), headers=MERGE, status=200),
            ):
                assert len(written["data"]) == 5000 and "managedFields" not in written["metadata"]
                assert await api.json("GET", f"{MAPS}/{written['metadata']['name']}") == written
            for name in "de":
                await api.json(
                    "PATCH", f"{MAPS}/{name}", _build_map(name, 5000), headers=APPLY, status=413, fieldManager="a"
                )
            for keys in (8500, 12_000):  # etcd rejects the first, and its gRPC server the second
                rejected = await api.json("POST", MAPS, _build_map("e", keys), status=413)
                assert rejected["message"].startswith("etcdserver: request is too large")
            assert len((await api.json("GET", f"{MAPS}/d"))["data"]) == 1

    asyncio.run(test())
