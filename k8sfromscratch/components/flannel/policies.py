"""Enforces NetworkPolicies for the pods of this machine.

    NetworkPolicies, Pods, Namespaces ─┬─► decisions.policies ─► nft transaction with the changes
    results of the CNI plugin ─────────┘

The CNI plugin stores the address of a new pod before the runtime starts its containers. An address that is not in the
rules yet cannot communicate if the cluster has NetworkPolicies. So no pod can send a packet before its policies apply.

The rules stay in the kernel when flanneld ends, and the next process replaces them in one transaction.
"""

import asyncio
import contextlib
import json
import logging
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from k8sfromscratch.api.nodes import pod_cidrs
from k8sfromscratch.api.objects import Object, key_of, labels_of
from k8sfromscratch.api.registry import NAMESPACES, NETWORK_POLICIES, NODES, PODS
from k8sfromscratch.client import Informer, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.flannel.decisions.policies.assignments import locate_pods, read_result
from k8sfromscratch.components.flannel.decisions.policies.objects import (
    Policy,
    PolicyPod,
    read_pod,
    read_policy,
    reduce_pod,
)
from k8sfromscratch.components.flannel.decisions.policies.planner import TABLE
from k8sfromscratch.components.flannel.decisions.policies.relevance import PolicyObjects
from k8sfromscratch.components.flannel.decisions.policies.tables import FAMILIES, PolicyTables, build_removal
from k8sfromscratch.core.network.overlay_entries import BRIDGE
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.directory_watch import watch_directory
from k8sfromscratch.linux.network_changes import read_generation

log = logging.getLogger(__name__)

RESULTS = Path("/var/lib/cni/results")
RETRY_S = 2.0
BRIDGE_SETTINGS = tuple(Path(f"/proc/sys/net/bridge/bridge-nf-call-{name}") for name in ("iptables", "ip6tables"))
"""If these are not 1, packets between pods of the same machine do not reach the rules."""
_Results = dict[tuple[str, int, int], Mapping[str, str]]
"""The addresses of a pod with its uid, by the name, time and size of the plugin's file."""


class PolicyMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self.policies = Gauge("network_policies", "NetworkPolicies in the cluster", registry=registry)
        self.sync = Histogram(
            "network_policy_sync_duration_seconds", "Time of one update of the policies' rules", registry=registry
        )
        self.failures = Counter("network_policy_sync_failures", "Transactions that nft rejected", registry=registry)
        self.dropped = Counter(
            "network_policy_dropped_packets",
            "Packets that the policies of this machine's pods dropped, by `reason`: ingress-denied, egress-denied, or"
            " unknown-pods for pods whose policies were not known yet",
            ["reason"],
            registry=registry,
        )


class PolicyEnforcer:
    """Writes the nftables rules that enforce the NetworkPolicies for the pods of one machine."""

    def __init__(
        self,
        informers: Informers,
        env: Env,
        metrics: PolicyMetrics,
        *,
        node_name: str,
        resync_s: float,
        results: Path = RESULTS,
    ) -> None:
        self._env, self._metrics, self._results = env, metrics, results
        self._node_name, self._resync_s = node_name, resync_s
        self._open_pods = partial(informers.get, PODS, transform=reduce_pod)
        self._pods: Informer | None = None
        """The first policy starts it. Until then, no pod's change can concern the rules."""
        self._policies = informers.get(NETWORK_POLICIES)
        self._informers = (informers.get(NODES), informers.get(NAMESPACES), self._policies)
        self._changed = asyncio.Event()
        self._objects = PolicyObjects(node_name)
        for informer, handler in zip(
            self._informers, (self._on_node, self._on_namespace, self._on_policy), strict=True
        ):
            informer.add_handler(handler)
        self._ranges: tuple[str, ...] = ()
        self._assigned: dict[str, str] | None = None
        self._tables = PolicyTables(BRIDGE)
        self._files: _Results = {}
        self._counted: dict[str, int] = {}
        self._checked_generation: bytes | None = None
        self.problem: str | None = "the policies have not been read yet"
        """The reason why the rules are not up to date, for /healthz."""

    async def run(self) -> None:
        """Updates the rules until canceled. Writes all rules first, so that it can run again after a failure."""
        self._tables = PolicyTables(BRIDGE)
        for informer in self._informers:
            await informer.wait_synced()
        self._results.mkdir(parents=True, exist_ok=True)
        check_at_s = self._env.clock.monotonic()
        with watch_directory(self._results, self._on_results):
            while True:
                self._changed.clear()
                started_s = self._env.clock.monotonic()
                if is_check_due := started_s >= check_at_s:  # frequent changes must not postpone it
                    check_at_s = started_s + self._resync_s
                try:
                    self.problem = await self._update()
                    if is_check_due and self.problem is None:
                        _filter_bridged_packets()
                        await self._check_tables()
                except (CommandError, OSError) as error:
                    log.warning("cannot write the rules of the network policies: %s; retrying", error)
                    self._metrics.failures.inc()
                    self.problem, check_at_s = str(error), self._env.clock.monotonic() + RETRY_S
                self._metrics.sync.observe(self._env.clock.monotonic() - started_s)
                try:
                    async with asyncio.timeout(max(check_at_s - started_s, 0)):
                        await self._changed.wait()
                except TimeoutError:
                    check_at_s = started_s

    async def _update(self) -> str | None:
        """Writes the changes. Returns the reason if this is not possible yet."""
        if not self._ranges:
            return f"node {self._node_name} has no podCIDR yet"
        if self._pods is not None and not self._pods.synced:
            self.problem = "the pods have not been read yet"
            await self._pods.wait_synced()
        if self._assigned is None:
            self._files = _read_results(self._results, self._files)
            self._assigned = {address: uid for each in self._files.values() for address, uid in each.items()}
        policies, relevant = self._objects.select(self._assigned.values())
        pods = locate_pods(relevant, self._objects.namespaces, self._node_name, self._assigned)
        transaction = await offload(
            self._tables.build_transaction,
            policies,
            pods,
            [address for address in self._assigned if address in pods],
            self._ranges,
            self._env.clock.now().timestamp(),
        )
        if transaction:
            try:
                await run_command("nft", "-f", "-", stdin=transaction.encode())
            except BaseException:
                self._tables.forget()
                raise
        self._metrics.policies.set(len(self._objects.policies))
        return None

    async def _check_tables(self) -> None:
        """Reads the counters. If another program has removed or flushed a table, the next update writes both again."""
        generation = read_generation()
        if generation is not None and generation == self._checked_generation and not self._objects.policies:
            return  # without policies, the rules drop nothing
        counted = dict[str, int]()
        for family in FAMILIES:
            # `list counters table` would also read the rules of all other tables, for seconds with many Services.
            listed = await run_command("nft", "--json", "--terse", "list", "table", family.keyword, TABLE, check=False)
            items = json.loads(listed.stdout)["nftables"] if listed.code == 0 else []
            if listed.code != 0 or self._tables.has_emptied_chain(family, items):
                log.warning("the table %s %s is missing or incomplete; writing it", family.keyword, TABLE)
                self._tables.forget()
                self._changed.set()
                return
            for item in items:
                if "counter" in item:
                    name = item["counter"]["name"]
                    counted[name] = counted.get(name, 0) + item["counter"]["packets"]
        for name, packets in counted.items():
            before = self._counted.get(name, 0)
            self._metrics.dropped.labels(name).inc(packets - before if packets >= before else packets)
        self._counted, self._checked_generation = counted, generation

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        if (new or old or {})["metadata"]["name"] == self._node_name:
            ranges = tuple(pod_cidrs(new or {}))
            if ranges != self._ranges:
                self._ranges = ranges
                self._changed.set()

    def _on_namespace(self, old: Object | None, new: Object | None) -> None:
        self._objects.put_namespace((new or old or {})["metadata"]["name"], None if new is None else labels_of(new))
        self._changed.set()

    def _on_pod(self, old: Object | None, new: Object | None) -> None:
        uid = (new or old or {})["metadata"]["uid"]

        def put(pod: PolicyPod | None) -> None:
            if pod != self._objects.pods.get(uid):
                self._objects.put_pod(uid, pod)
                self._changed.set()

        if new is None:
            put(None)
        else:
            assert self._pods is not None
            self._pods.read_sized(read_pod, new, put)

    def _on_policy(self, old: Object | None, new: Object | None) -> None:
        def put(policy: Policy | None) -> None:
            self._objects.put_policy(key_of(new or old or {}), policy)
            self._changed.set()

        if self._pods is None:
            self._pods = self._open_pods()
            self._pods.add_handler(self._on_pod)
        if new is None:
            put(None)
        else:
            self._policies.read_sized(read_policy, new, put)

    def _on_results(self) -> None:
        self._assigned = None
        if self._pods is not None:
            self._changed.set()


def _read_results(directory: Path, known: _Results) -> _Results:
    """Returns the results, oldest first. Without `known`, the start of each pod would decode the files of all others."""
    found: _Results = {}
    for path in sorted(directory.iterdir(), key=_modified_at_s):
        # A file can be incomplete or deleted. In both cases, the directory changes again.
        with contextlib.suppress(FileNotFoundError, ValueError):
            status = path.stat()
            key = path.name, status.st_mtime_ns, status.st_size
            found[key] = known[key] if key in known else read_result(path.read_bytes())
    return found


def _modified_at_s(path: Path) -> float:
    try:
        return path.stat().st_mtime
    except FileNotFoundError:
        return 0.0


def _filter_bridged_packets() -> None:
    """Enables the rules for packets between pods of this machine."""
    for setting in BRIDGE_SETTINGS:
        if setting.read_text().strip() != "1":
            log.warning("set %s to 1, because network policies need it", setting)
            setting.write_text("1")


async def remove_rules() -> None:
    """Removes the rules of an earlier process that enforced policies. Raises CommandError."""
    await run_command("nft", "-f", "-", stdin=build_removal().encode())
