"""One run of a scenario: it changes objects, waits until the controllers are done, and records what they have done.

Kinds have the short names of `objects.KINDS`. A scenario uses names such as `n1` for cluster-wide objects, and the trial
adds its namespace to them.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client.rest import PatchType
from tests.support.oracle.masking import Masks, prune
from tests.support.oracle.objects import (
    HOST,
    KINDS,
    RECORDED,
    ZONE,
    build,
    container,
    get_image,
    get_index,
    has_ended,
    is_deleted,
    select,
)
from tests.support.oracle.results import Step
from tests.support.oracle.world import POLL_S, Space, World

SHARED = "shared"
"""Name and pool of the node for scenarios without nodes of their own."""
SETTLE_MAX_S = 300.0
"""After this time, a scenario counts as one whose objects never stop changing."""

Story = Callable[["Trial"], Awaitable[None]]


@dataclass(frozen=True)
class Scenario:
    name: str
    story: Story
    quiet_s: float = 1.5
    """The controllers count as done after this time without a change."""
    is_alone: bool = False
    """No other scenario and no other node exists while it runs."""
    has_heartbeats: bool = False
    """The control plane expects heartbeats of the nodes."""
    has_events: bool = True
    """Its result contains the events."""


def scenario(**options: Any) -> Callable[[Story], Scenario]:
    """Returns a decorator that turns a function into a scenario. Its name is the function's, with hyphens."""
    return lambda story: Scenario(story.__name__.replace("_", "-"), story, **options)


class Trial(Space):
    def __init__(self, world: World, scenario: Scenario, timeout_factor: float) -> None:
        super().__init__()
        self.world, self.namespace = world, scenario.name
        self._timeout_factor, self._quiet_s = timeout_factor, scenario.quiet_s * timeout_factor
        self._pool = None if scenario.is_alone else SHARED
        self.masks = Masks(scenario.name)
        self.steps: list[Step] = []
        self.changes: list[str] = []
        """Creations (`+NAME:IMAGE`) and deletions (`-NAME:IMAGE`) of pods since the last `record_order`."""
        self.cluster_wide: list[tuple[str, str]] = []
        """Kinds and names of the cluster-wide objects that the scenario has created."""

    # Reading

    def observe(self, kind: str, change: str, obj: Object) -> None:
        before = self.objects[kind].get(obj["metadata"]["name"])
        super().observe(kind, change, obj)
        self.masks.learn(kind, obj)
        was_deleted = before is not None and is_deleted(before)
        if kind == "pod" and not was_deleted and (change != "MODIFIED" or is_deleted(obj)):
            self.changes.append(f"{'+' if change == 'ADDED' else '-'}{obj['metadata']['name']}:{get_image(obj)}")

    def all(self, kind: str) -> dict[str, Object]:
        return self.objects[kind]

    def pods(self, index: int | None = None, node: str | None = None) -> list[str]:
        """Returns the sorted names of the pods that have not ended and are not deleted."""
        return sorted(
            name
            for name, pod in self.all("pod").items()
            if not is_deleted(pod) and not has_ended(pod)
            if node is None or pod["spec"].get("nodeName") == self.own(node)
            if index is None or get_index(pod) == str(index)
        )

    def events(self) -> list[str]:
        lines = [
            f"{event['involvedObject'].get('kind')} {event.get('type')} {event.get('reason')}: {event.get('message', '')}"
            for event in self.all("event").values()
            if event.get("reason") not in ("Scheduled", "RegisteredNode")
        ]
        return sorted(set(self.masks.apply(lines)))

    def own(self, name: str) -> str:
        """Returns the full name of a cluster-wide object."""
        return f"{self.namespace}.{name}"

    def _locate(self, kind: str, name: str) -> tuple[str, str | None]:
        """Returns the name and the namespace for a request that changes an object."""
        self.changed_at_s = self.world.clock.monotonic()
        if KINDS[kind].namespaced:
            return name, self.namespace
        return name if kind in ("ns", "va") or "." in name else self.own(name), None

    # Writing

    async def add(
        self, kind: str, name: str, spec: Object | None = None, meta: Object | None = None, **top: Any
    ) -> Object:
        name, namespace = self._locate(kind, name)
        if namespace is None and kind != "ns":
            self.cluster_wide.append((kind, name))
        obj = build(kind, name, meta, **top) | ({} if spec is None else {"spec": spec})
        return await self.world.client.create(KINDS[kind], obj, namespace=namespace)

    async def patch(self, kind: str, name: str, subresource: str | None = None, **top: Any) -> None:
        await self._patch(kind, name, top, "merge", subresource)

    async def _patch(self, kind: str, name: str, patch: Any, form: PatchType, subresource: str | None = None) -> None:
        name, namespace = self._locate(kind, name)
        await self.world.client.patch(KINDS[kind], name, patch, namespace, patch_type=form, subresource=subresource)

    async def set(self, kind: str, name: str, **spec: Any) -> None:
        await self.patch(kind, name, spec=spec)

    async def set_image(self, kind: str, name: str, image: str) -> None:
        change = {"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": image}
        await self._patch(kind, name, [change], "json")

    async def delete(self, kind: str, name: str, policy: str = "Background", grace_period_s: int | None = None) -> None:
        await self.world.client.delete(
            KINDS[kind], *self._locate(kind, name), propagation_policy=policy, grace_period_s=grace_period_s
        )

    async def request_eviction(self, name: str) -> None:
        name, namespace = self._locate("pod", name)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        await self.world.client.create(KINDS["pod"], eviction, namespace=namespace, name=name, subresource="eviction")

    async def evict(self, name: str) -> None:
        """Records whether the apiserver allows the eviction of a pod."""
        await self.attempt("eviction", self.request_eviction(name))

    async def report(self, name: str, **state: Any) -> None:
        """Lets the kubelet report the state of a pod. `Kubelet.report` has the arguments."""
        self.changed_at_s = self.world.clock.monotonic()
        await self.world.kubelet.report(self.all("pod")[name], **state)

    def template(
        self, image: str = "v1", app: str = "a", labels: Object | None = None, meta: Object | None = None, **spec: Any
    ) -> Object:
        pool = {"nodeSelector": {"pool": self._pool}} if self._pool and "nodeName" not in spec else {}
        return {
            "metadata": {"labels": {"app": app, **(labels or {})}, **(meta or {})},
            "spec": {"containers": [container(image)], "automountServiceAccountToken": False, **pool, **spec},
        }

    async def pod(self, name: str, image: str = "v1", on: str | None = None, **more: Any) -> None:
        more |= {"nodeName": self.own(on)} if on else {}
        template = self.template(image, **more)
        await self.add("pod", name, template["spec"], template["metadata"])

    async def workload(
        self,
        kind: str,
        name: str,
        replicas: int | None = None,
        image: str = "v1",
        pod: Object | None = None,
        meta: Object | None = None,
        **spec: Any,
    ) -> None:
        """Creates an object with a selector and a template. `pod` contains arguments of `template`."""
        pod = pod or {}
        defaults: Object = {"selector": select(pod.get("app", "a")), "template": self.template(image, **pod)}
        defaults |= {} if replicas is None else {"replicas": replicas}
        defaults |= {"serviceName": "s"} if kind == "sts" else {}
        await self.add(kind, name, defaults | spec, meta)

    def job_spec(self, image: str = "v1", pod: Object | None = None, **spec: Any) -> Object:
        pod = {"restartPolicy": "Never", **(pod or {})}
        return {"template": self.template(image, **pod), **spec}

    async def job(self, name: str = "j", **more: Any) -> None:
        await self.add("job", name, self.job_spec(**more))

    async def node(
        self,
        name: str,
        zone: str | None = None,
        labels: Mapping[str, str] | None = None,
        taints: Sequence[Object] = (),
        **resources: str,
    ) -> None:
        """Adds a node. Later pods of the scenario run only on its own nodes."""
        self._pool = self._pool and self.namespace
        self.cluster_wide.append(("node", self.own(name)))
        labels = {"pool": self.namespace, **({ZONE: zone} if zone else {}), **(labels or {})}
        await self.world.kubelet.add_node(self.own(name), labels, taints, **resources)
        await self.world.wait_for_node(self.own(name))

    async def nodes(self, count: int, zones: Sequence[str | None] = (), **more: Any) -> None:
        """Adds the nodes `n1`, `n2` and so on."""
        await asyncio.gather(*(self.node(f"n{i + 1}", zones[i] if zones else None, **more) for i in range(count)))

    async def taint(self, node: str, *taints: str) -> None:
        """Replaces the taints of a node. Each has the form `KEY:EFFECT`."""
        parsed = [dict(zip(("key", "effect"), taint.split(":"), strict=True)) for taint in taints]
        await self.set("node", node, taints=parsed or None)

    async def set_condition(self, node: str, kind: str, status: str) -> None:
        patch = {"status": {"conditions": [self.world.kubelet.build_condition(kind, status)]}}
        await self._patch("node", node, patch, "strategic", "status")

    def silence(self, node: str) -> None:
        """Stops the kubelet of a node."""
        self.world.kubelet.nodes.remove(self.own(node))

    # Waiting

    async def settle(self, wait_s: float = 0) -> None:
        """Waits at least `wait_s`, and until the controllers are done."""
        clock = self.world.clock
        self.changed_at_s = started_s = clock.monotonic()
        await asyncio.sleep(wait_s)
        while clock.monotonic() < started_s + wait_s + SETTLE_MAX_S:
            left_s = self.changed_at_s + self._quiet_s - clock.monotonic()
            if left_s <= 0 and self.world.idle_since_s > self.changed_at_s:
                return
            await asyncio.sleep(max(left_s, POLL_S))
        self.note("quiet", "never")

    async def until(self, check: Callable[[], object], timeout_s: float = 20) -> bool:
        """Waits until `check` returns a true value. Returns false after the timeout."""
        for _ in range(int(timeout_s * self._timeout_factor / POLL_S)):
            if check():
                return True
            await asyncio.sleep(POLL_S)
        return False

    # Recording

    async def record(self, label: str, only: str | None = None, wait_s: float = 0) -> None:
        """Waits until the controllers are done, and records the objects. `only` contains kinds: `"deploy rs"`."""
        await self.settle(wait_s)
        objects: dict[str, list[Object]] = {}
        for kind in RECORDED if only is None else only.split():
            for name, obj in self.all(kind).items():
                if name != "kube-root-ca.crt":
                    masked = self.masks.apply(prune(obj))
                    objects.setdefault(f"{kind}/{masked['metadata'].pop('name')}", []).append(masked)
        self.steps.append(Step(label, objects))

    def note(self, label: str, value: Any) -> None:
        """Records a value that JSON can represent."""
        self.steps.append(Step(label, {}, self.masks.apply(value)))

    async def attempt(self, label: str, request: Awaitable[object]) -> None:
        """Records whether the apiserver accepts a request."""
        try:
            await request
        except ApiError as error:
            self.note(label, f"{error.http_code} {error.message}")
        else:
            self.note(label, "accepted")

    def record_order(self, label: str = "order of pod creations (+) and deletions (-)", sort: bool = False) -> None:
        changes, self.changes = self.masks.apply(self.changes), []
        self.note(label, " ".join(sorted(changes) if sort else changes))

    def record_spread(self, label: str, by: str = HOST) -> None:
        """Records the number of pods in each topology domain, without the names of the domains."""
        nodes = (self.all("pod")[name]["spec"].get("nodeName") for name in self.pods())
        counts = Counter(node and self.all("node")[node]["metadata"]["labels"].get(by, "none") for node in nodes)
        self.note(label, f"{counts.pop(None, 0)} pending, {sorted(counts.values())}")
