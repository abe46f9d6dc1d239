"""The default objects of a new cluster, which the apiserver creates without requests."""

import asyncio
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.audit.auditor import auditor_from_flags
from k8sfromscratch.core.protocols.etcd.types import RangeOp, prefix_end
from tests.support.cluster.apiserver.audit import flags
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual

pytestmark = pytest.mark.default_objects

DEFAULTS_MIN = 170


def read_comparable(stored: bytes) -> dict[str, Any]:
    """Returns an object without its random UID, and without the owner of a status that another request has written."""
    obj = orjson.loads(stored)
    metadata = obj["metadata"]
    del metadata["uid"]
    owners = metadata.pop("managedFields", ())
    metadata["managedFields"] = [owner for owner in owners if "subresource" not in owner]
    return obj


def test_default_objects_are_those_that_requests_create(api_server: ServeApi, tmp_path: Path) -> None:
    def start(**options: Any) -> dict[bytes, dict[str, Any]]:
        async def main(env: Env) -> dict[bytes, dict[str, Any]]:
            async with api_server(env, **options) as api:
                await asyncio.sleep(1)  # the conditions of flow schemas are written after the start
                found = await api.storage.range(RangeOp(b"/registry/", prefix_end(b"/registry/")))
                return {kv.key: read_comparable(kv.value) for kv in found.kvs if b"/masterleases/" not in kv.key}

        return run_virtual(main)

    # With an audit log, the apiserver sends requests to itself, so that the log contains them.
    requested = start(auditor=auditor_from_flags(flags(tmp_path, {"level": "Metadata"}), Env()))
    created = start()
    assert len(created) >= DEFAULTS_MIN
    assert created == requested
    logged = {
        orjson.loads(line)["objectRef"].get("name") for line in (tmp_path / "audit.log").read_bytes().splitlines()
    }
    assert "cluster-admin" in logged
