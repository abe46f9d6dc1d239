"""Runs the cluster of `kfs up` on virtual time, and lets tenants come and go in it. No name occurs twice.

    round    0 s   creates the objects of `application.yaml` and `tenant.yaml`
            10 s   a new user connects, writes, watches and is rejected; a Deployment rolls out a new image
            70 s   checks that the workloads have run, and deletes everything

kube-proxy, flanneld and the caches of DNS run too, with the kernel of `world`.
"""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import Forbidden, Invalid, NotFound
from k8sfromscratch.api.registry import CONFIG_MAPS, DEPLOYMENTS, JOBS, PODS, SECRETS, SERVICE_ACCOUNTS, STATEFUL_SETS
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.audit.auditor import auditor_from_flags
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.proxy.load_balancers import LoadBalancers
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.embedded.running import Running
from tests.support.growth.applications import Application
from tests.support.growth.world import replace_kernel, run_network
from tests.support.programs.installed import install_master

NODES = 2
START_S = 10
"""Virtual time in which the workloads of a round start."""
ROUND_S = 70
"""The time from the creation of a round's objects to their deletion. A CronJob runs in it."""
_NUMBERS = range(10, 250)
"""The numbers in addresses and ports. Unlike names, they are used again."""


@dataclass
class Churn:
    running: Running
    registries: list[CollectorRegistry]
    rounds: int = 0

    async def play_round(self) -> None:
        """Creates, uses and deletes one application and one tenant. Several rounds can run at the same time."""
        self.rounds += 1
        client, number, name = self.running.client, _NUMBERS[self.rounds % len(_NUMBERS)], f"tenant-{self.rounds:05}"
        application = Application(client, number, name=f"app-{self.rounds:05}")
        tenant = Application(client, number, name=name, file="tenant.yaml", namespace=name)
        for _, request in (*application.list_creations(), *tenant.list_creations()):
            await request()
            await asyncio.sleep(0.01)
        await asyncio.sleep(START_S)
        await self._visit(name)
        template = {"spec": {"containers": [{"name": "main", "image": f"{name}:2"}]}}
        await client.patch(DEPLOYMENTS, name, {"spec": {"template": template}}, name, patch_type="strategic")
        await asyncio.sleep(ROUND_S - START_S)
        await self._check_workloads(name)
        for _, request in (*application.list_deletions(), *tenant.list_deletions(skips_namespaced=True)):
            await request()

    async def list_series(self) -> set[str]:
        """Returns the metric series of all components. The count of a histogram stands for its buckets, and one
        status code for all, because two controllers can delete the same object in any round.
        """
        assert (await self.running.client.raw("GET", "/metrics")).status == 200  # updates those of the apiserver
        return {
            f"{index}: {sample.name}{sample.labels | {'code': ''}}"
            for index, registry in enumerate(self.registries)
            for metric in registry.collect()
            for sample in metric.samples
            if "le" not in sample.labels
        }

    async def _visit(self, name: str) -> None:
        """Sends requests through HTTPS as the tenant's service account."""
        issued = await self.running.client.create(
            SERVICE_ACCOUNTS, {"spec": {}}, namespace=name, name=name, subresource="token"
        )
        access = replace(load_kubeconfig(self.running.kubeconfig), token=issued["status"]["token"])
        widgets = replace(CONFIG_MAPS, group=f"{name}.example.org", plural="widgets", kind="Widget")
        metadata = {"name": name, "namespace": name, "labels": {name: "yes"}}
        widget = {"apiVersion": widgets.api_version, "kind": "Widget", "metadata": metadata, "spec": {"owner": name}}
        async with AsyncExitStack() as stack:
            user = Client(transport_for(access), user_agent=name)
            stack.push_async_callback(user.close)
            await user.apply(widgets, widget, field_manager=name)
            await user.create(CONFIG_MAPS, {"metadata": metadata})
            for resource in (widgets, PODS):
                async with aclosing(user.watch(resource, name, resource_version="0", label_selector=name)) as events:
                    await anext(events)
            with pytest.raises(Invalid, match="failed rule"):
                await user.patch(widgets, name, {"spec": {"owner": f"{name}-other"}}, name)
            with pytest.raises(Invalid, match="ValidatingAdmissionPolicy"):
                await user.create(CONFIG_MAPS, {"metadata": {**metadata, "name": f"{name}-denied"}})
            with pytest.raises(Forbidden, match="exceeded quota"):
                await user.create(CONFIG_MAPS, {"metadata": {**metadata, "name": f"{name}-more"}})
            with pytest.raises(Forbidden):
                await user.list(SECRETS, name)
            with pytest.raises(NotFound):
                await user.list(replace(widgets, version=name), name)

    async def _check_workloads(self, name: str) -> None:
        client = self.running.client
        status = (await client.get(DEPLOYMENTS, name, name))["status"]
        assert status["replicas"] == status["updatedReplicas"] == status["readyReplicas"], status
        assert (await client.get(STATEFUL_SETS, name, name))["status"]["readyReplicas"] == 1
        assert sum(job["status"].get("succeeded", 0) for job in (await client.list(JOBS, name))["items"]) >= 2
        assert "nodeName" not in (await client.get(PODS, name, name))["spec"]


@asynccontextmanager
async def run_churn(env: Env, monkeypatch: pytest.MonkeyPatch, folder: Path) -> AsyncIterator[Churn]:
    """Yields a cluster without tenants, with the roles' admission, audit log and encryption. It needs a NetworkedLoop."""
    registries: list[CollectorRegistry] = []
    initialize = CollectorRegistry.__init__

    def record_registry(registry: CollectorRegistry, *arguments: Any, **options: Any) -> None:
        initialize(registry, *arguments, **options)
        registries.append(registry)

    monkeypatch.setattr(CollectorRegistry, "__init__", record_registry)
    replace_kernel(monkeypatch)
    flags = ApiServerFlags.parse(install_master(folder / "master").argv("kube-apiserver"))
    stack = AsyncExitStack()

    def create_apiserver(*arguments: Any, **options: Any) -> ApiServer:
        server = embedded(
            *arguments,
            **options,
            modes=tuple(flags.authorization_mode),
            admission_plugins=flags.enable_admission_plugins,
            encryption_provider_config=flags.encryption_provider_config,
            auditor=auditor_from_flags(flags, env),
        )
        assert server.auditor is not None and server.encryption is not None
        stack.push_async_callback(server.auditor.close)
        return server

    monkeypatch.setattr(sys.modules[cluster.__module__], "embedded", create_apiserver)
    monkeypatch.setattr(LoadBalancers, "_speak", lambda self: asyncio.Event().wait())  # it needs a network interface
    (folder / "results").mkdir()
    async with (
        stack,
        cluster(Settings(folder, "administrator", nodes=NODES), env) as running,
        asyncio.TaskGroup() as tasks,
    ):
        await asyncio.sleep(1)
        network = tasks.create_task(run_network(running.client, env, folder, "node-1", []))
        yield Churn(running, registries)
        network.cancel()
