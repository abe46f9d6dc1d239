"""A cluster in one process on virtual time: the apiserver with a store in memory, the scheduler, simulated nodes, and
the controllers.

The apiserver has only the roles of these components, unless the test has the mark `default_objects`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import EVENTS, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, DirectTransport, Transport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.bootstrap.policy import Item
from k8sfromscratch.components.apiserver.bootstrap.rbac import POLICY
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.identities import account_of
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.controller_manager.table import enabled_controllers
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.kubelet.simulated.usage import SimulatedUsage
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from tests.support.bare_apiserver import omit_default_objects
from tests.support.faults.cache_guard import guard_cached_objects
from tests.support.faults.virtual import run_virtual

POLL_S = 0.05
POLL_SHARE = 0.01
"""A long wait pauses for this share of its duration so far. Five minutes then take 500 checks instead of 6,000."""
CONTROLLER_MANAGER = UserInfo("system:kube-controller-manager", groups=("system:authenticated",))
"""User that fills the caches and requests tokens."""
SCHEDULER = UserInfo("system:kube-scheduler", groups=("system:authenticated",))


def controller(account: str) -> UserInfo:
    """Returns a user with the permissions of the controller's default role."""
    return UserInfo(
        f"system:serviceaccount:kube-system:{account}",
        ("system:serviceaccounts", "system:serviceaccounts:kube-system", "system:authenticated"),
    )


def select_roles(options: Options) -> list[Item]:
    """Returns the default roles and bindings of the scheduler, the controller manager and its enabled controllers."""
    names = {"system:kube-scheduler", "system:volume-scheduler", "system:kube-controller-manager", "system:discovery"}
    names |= {f"system:controller:{account_of(name)}" for name in enabled_controllers(options)}
    return [(resource, obj) for resource, obj in POLICY if obj["metadata"]["name"] in names]


def select_controllers(*names: str, **more: Any) -> Options:
    """Returns options with only these controllers, and the one that creates the service account for pods.

    Starting all controllers takes most of the time of a short test. `more` are other options.
    """
    return Options(controllers=("serviceaccount", *names), **more)


VOLUME_CONTROLLERS = select_controllers(
    "persistentvolume-binder", "attachdetach", "pvc-protection", "pv-protection", "nodelifecycle"
)


class Cluster:
    """The cluster for a test. All delays use virtual time."""

    def __init__(self, handler: Handler, env: Env, tasks: asyncio.TaskGroup) -> None:
        self.client, self.env, self._handler, self._tasks = (
            Client(DirectTransport(handler, LOOPBACK)),
            env,
            handler,
            tasks,
        )
        self._nodes: dict[str, asyncio.Task[None]] = {}
        self.controller_metrics, self.scheduler_metrics = CollectorRegistry(), CollectorRegistry()

    def acting_as(self, user: UserInfo) -> Client:
        return Client(DirectTransport(self._handler, user))

    def power_on(self, name: str) -> None:
        """Starts a node with the name `<name>-1`."""
        number = len(self._nodes) + 1
        work = run_simulated_nodes(self.client, self.env, count=1, name_prefix=name, pod_cidr=f"10.244.{number}.0/24")
        self._nodes[name] = self._tasks.create_task(work)

    def power_off(self, name: str) -> None:
        self._nodes[name].cancel()

    async def until(self, check: Callable[[], Awaitable[Any]], timeout_s: float = 60.0) -> Any:
        """Calls `check` repeatedly and returns its first true value."""
        started_s = self.env.clock.monotonic()
        while (waited_s := self.env.clock.monotonic() - started_s) < timeout_s:
            value = await check()
            if value:
                return value
            await asyncio.sleep(max(POLL_S, waited_s * POLL_SHARE))
        raise AssertionError(f"still not so after {timeout_s} s: {await check()!r}")

    async def apply(
        self, resource: Resource, name: str, spec: dict | None = None, namespace: str | None = "default", **top: Any
    ) -> dict:
        metadata = {"name": name, **top.pop("metadata", {})}
        if resource.namespaced:
            metadata["namespace"] = namespace
        body = {
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": metadata,
            **({"spec": spec} if spec is not None else {}),
            **top,
        }
        return await self.client.create(resource, body)

    async def get(self, resource: Resource, name: str, namespace: str | None = "default") -> dict | None:
        try:
            return await self.client.get(resource, name, namespace if resource.namespaced else None)
        except NotFound:
            return None

    async def every(self, resource: Resource, namespace: str | None = "default", labels: str = "") -> list[dict]:
        return (await self.client.list(resource, namespace, label_selector=labels))["items"]

    async def ready_pods(self, labels: str = "app=web") -> list[dict]:
        pods = await self.every(PODS, labels=labels)
        return [p for p in pods if not p["metadata"].get("deletionTimestamp") and ready(p)]

    async def reasons(self, name: str, namespace: str = "default") -> list[str]:
        """Returns the reasons of the events about objects whose name has this prefix."""
        return [
            e["reason"] for e in await self.every(EVENTS, namespace) if e["involvedObject"]["name"].startswith(name)
        ]


def ready(obj: dict) -> bool:
    return any(c["type"] == "Ready" and c["status"] == "True" for c in obj.get("status", {}).get("conditions", ()))


def workload(
    replicas: int | None = None, *, image: str = "i:1", app: str = "web", pod_spec: dict | None = None, **spec: Any
) -> dict:
    template = {
        "metadata": {"labels": {"app": app}},
        "spec": {"containers": [{"name": "c", "image": image}], **(pod_spec or {})},
    }
    return {
        **({"replicas": replicas} if replicas is not None else {}),
        "selector": {"matchLabels": {"app": app}},
        "template": template,
        **spec,
    }


Story = Callable[[Cluster], Awaitable[None]]


@pytest.fixture
def play(request: pytest.FixtureRequest) -> Callable[..., None]:
    """Returns `play(story, nodes=2, options=…, seed=0)`, which runs the cluster until the story ends.

    `wrap` changes the transport between the controllers and the apiserver. `extensions` are aggregated servers, by the
    names of their APIServices.
    """
    is_bare = request.node.get_closest_marker("default_objects") is None

    def run(
        story: Story,
        *,
        nodes: int = 2,
        options: Options | None = None,
        seed: int = 0,
        wrap: Callable[[Transport, Env], Transport] = lambda inner, env: inner,
        extensions: Mapping[str, Handler] | None = None,
        has_scheduler: bool = True,
    ) -> None:
        chosen = options or Options()

        async def main(env: Env) -> None:
            async def answer_metrics(request: Request) -> Response:
                return await MetricsApi(server.loopback, SimulatedUsage(server.loopback, env).read).handle(request)

            server = embedded(
                LocalStorage.memory(env),
                env,
                signing_key=pki.make_key(),
                extensions={"v1beta1.metrics.k8s.io": answer_metrics, **(extensions or {})},
            )
            if is_bare:
                omit_default_objects(server)
            await server.start()
            if is_bare:
                for resource, obj in select_roles(chosen):
                    await server.create_default(resource, obj)
            scheduler = Client(DirectTransport(server.handle, SCHEDULER))
            ours = DirectTransport(server.handle, CONTROLLER_MANAGER)
            try:
                async with asyncio.TaskGroup() as tasks:
                    cluster = Cluster(server.handle, env, tasks)

                    def client_of(account: str) -> Client:
                        return Client(wrap(DirectTransport(server.handle, controller(account)), env))

                    controllers = run_controllers(
                        Client(wrap(ours, env)),
                        env,
                        chosen,
                        registry=cluster.controller_metrics,
                        client_of=client_of,
                    )
                    parts = [tasks.create_task(controllers)]
                    if has_scheduler:
                        scheduling = run_scheduler(scheduler, env, registry=cluster.scheduler_metrics)
                        parts.append(tasks.create_task(scheduling))
                    for number in range(1, nodes + 1):
                        cluster.power_on(f"n{number}")
                    await cluster.until(lambda: cluster.get(SERVICE_ACCOUNTS, "default"))
                    await story(cluster)
                    for part in [*parts, *cluster._nodes.values()]:
                        part.cancel()
            finally:
                await server.stop()

        with guard_cached_objects():
            run_virtual(main, seed)

    return run


@pytest.fixture
def make_workload() -> Callable[..., dict]:
    return workload
