"""Tests connections to simulated pods.

These have addresses, but no program listens there, so requests fail with a clear error.
"""

import asyncio
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import (
    API_SERVICES,
    CONFIG_MAPS,
    ENDPOINT_SLICES,
    NAMESPACES,
    PODS,
    SERVICE_ACCOUNTS,
    SERVICES,
    VALIDATING_WEBHOOK_CONFIGURATIONS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.embedded.cluster import Settings, cluster

RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}


async def create(client: Client, resource: Resource, name: str, **fields: Any) -> Any:
    metadata = {"name": name, **({"namespace": "default"} if resource.namespaced else {}), **fields.pop("metadata", {})}
    return await client.create(
        resource, {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, **fields}
    )


async def until(client: Client, resource: Resource, is_found: Any) -> Any:
    while True:
        for obj in (await client.list(resource, "default"))["items"]:
            if is_found(obj):
                return obj
        await asyncio.sleep(0.05)


async def add_webhook(client: Client, target: Any) -> None:
    hook = {
        "name": "hook.example.com",
        "clientConfig": target,
        "rules": [RULE],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 30,
    }
    await create(client, VALIDATING_WEBHOOK_CONFIGURATIONS, "hook", webhooks=[hook])
    await client.list(VALIDATING_WEBHOOK_CONFIGURATIONS)  # returns when the apiserver has read the new rule


def test_connections_to_simulated_pods_fail_with_a_clear_message(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with asyncio.timeout(120), cluster(Settings(tmp_path, "token"), Env()) as running:
            client = running.client
            await until(client, SERVICE_ACCOUNTS, lambda account: True)
            container = {"name": "c", "image": "i", "ports": [{"containerPort": 443}]}
            await create(client, PODS, "hook", metadata={"labels": {"app": "hook"}}, spec={"containers": [container]})
            await create(client, SERVICES, "hook", spec={"selector": {"app": "hook"}, "ports": [{"port": 443}]})
            pod = await until(client, PODS, lambda pod: (pod.get("status") or {}).get("podIP"))
            await until(client, ENDPOINT_SLICES, lambda endpoints: endpoints.get("endpoints"))
            await add_webhook(client, {"service": {"name": "hook", "namespace": "default"}})
            body = orjson.dumps({"metadata": {"name": "accepted"}})
            accepted = await client.raw("POST", "/api/v1/namespaces/default/configmaps", body=body)
            assert accepted.status == 201
            assert 'admission webhook \\"hook.example.com\\" was not called' in accepted.headers["warning"]
            await client.delete(VALIDATING_WEBHOOK_CONFIGURATIONS, "hook")
            await add_webhook(client, {"url": f"https://{pod['status']['podIP']}/"})
            with pytest.raises(ApiError, match=r"simulated.* accepts? no connections"):
                await create(client, CONFIG_MAPS, "rejected")
            await client.delete(VALIDATING_WEBHOOK_CONFIGURATIONS, "hook")
            for path in ("pods/hook", "services/hook"):
                answer = await client.raw("GET", f"/api/v1/namespaces/default/{path}/proxy/")
                assert answer.status == 503 and b"simulated pod, which accepts no connections" in answer.body

    asyncio.run(scenario())


def test_extension_apiservers_in_simulated_pods_do_not_break_the_cluster(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with asyncio.timeout(120), cluster(Settings(tmp_path, "token"), Env()) as running:
            client = running.client
            await until(client, SERVICE_ACCOUNTS, lambda account: True)
            container = {"name": "c", "image": "i", "ports": [{"containerPort": 443}]}
            await create(
                client, PODS, "server", metadata={"labels": {"app": "server"}}, spec={"containers": [container]}
            )
            await create(client, SERVICES, "server", spec={"selector": {"app": "server"}, "ports": [{"port": 443}]})
            server = {"name": "server", "namespace": "default"}
            await client.patch(API_SERVICES, "v1beta1.metrics.k8s.io", {"spec": {"service": server}})
            priority = {"groupPriorityMinimum": 100, "versionPriority": 100, "insecureSkipTLSVerify": True}
            spec = {"group": "things.example.com", "version": "v1", "service": server, **priority}
            await create(client, API_SERVICES, "v1.things.example.com", spec=spec)
            for name in ("v1beta1.metrics.k8s.io", "v1.things.example.com"):
                while not is_condition_true(await client.get(API_SERVICES, name), "Available"):
                    await asyncio.sleep(0.05)
            nodes = await client.raw("GET", "/apis/metrics.k8s.io/v1beta1/nodes")
            assert (nodes.status, orjson.loads(nodes.body)["kind"]) == (200, "NodeMetricsList")
            listed = await client.raw("GET", "/apis/things.example.com/v1")
            assert (listed.status, orjson.loads(listed.body)["resources"]) == (200, [])
            other = await client.raw("GET", "/apis/things.example.com/v1/things")
            assert other.status == 503
            assert 'the pods of service "server" are simulated' in orjson.loads(other.body)["message"]
            await create(client, NAMESPACES, "short")
            await client.delete(NAMESPACES, "short")
            while "short" in {each["metadata"]["name"] for each in (await client.list(NAMESPACES))["items"]}:
                await asyncio.sleep(0.05)

    asyncio.run(scenario())
