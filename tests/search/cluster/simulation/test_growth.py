"""No cost of a component grows with the cluster, and what is deleted leaves nothing behind.

The tests run every controller of the table, so they cover a new one without a change. If it watches a new kind, add an
object to `tests/support/growth/application.yaml`. `KFS_APPLICATIONS` sets n, at most 60.
"""

import asyncio
import os
from pathlib import Path
from types import CodeType

import pytest

from k8sfromscratch.api.registry import PODS, RESOURCES
from k8sfromscratch.component_base.clock import Env
from tests.support.faults.virtual import run_virtual
from tests.support.growth.applications import Application, list_kinds
from tests.support.growth.operations import PACKAGE, Operations, count_operations
from tests.support.growth.reachable import count_entries
from tests.support.growth.world import LOCAL, STEP_S, World, run_world

N = int(os.environ.get("KFS_APPLICATIONS", "2"))
IDLE = "an idle minute"
ROUND_S = 120
"""A multiple of all periods. Each round creates its applications at its start, so periodic work runs every 5 s, and the
measured events fit in between.
"""


def list_events(*kinds: str) -> tuple[str, ...]:
    return tuple(f"{verb} {kind}" for verb in ("create", "label", "delete") for kind in kinds)


CONTROLLERS = "components/controller_manager/controllers/"
NEW_PODS = tuple(f"create {kind}" for kind in ("Pod", "Deployment", "StatefulSet", "DaemonSet", "Job"))
BALANCERS = list_events("Service LoadBalancer", "Endpoints")
MIGRATION = "create StorageVersionMigration"
EXEMPT = {
    # The scheduler compares all nodes, with a column for each of their taints and resources.
    "components/scheduler/decisions/ranking.py:find_ranking": NEW_PODS,
    "components/scheduler/decisions/filters.py:untolerated": NEW_PODS,
    "components/scheduler/decisions/scores.py:_count_disliked_taints": NEW_PODS,
    "components/scheduler/decisions/volume_filters.py:_volume_limits": NEW_PODS,
    "components/scheduler/decisions/cluster.py:ClusterState._set_taints": list_events("Node"),
    "components/scheduler/decisions/cluster.py:ClusterState.remove_unused_resources": ("delete Node",),
    # A new pool of devices is compared with each DeviceTaintRule.
    "core/dra/pools.py:build_pool": ("create Pod",),
    # Discovery lists all kinds.
    **dict.fromkeys(
        (
            "components/controller_manager/discovery.py:discover",
            "client/resources.py:read_versions",
            "client/resources.py:_parse",
        ),
        (MIGRATION, "delete Namespace"),
    ),
    f"{CONTROLLERS}namespaces.py:namespace_controller.<locals>.plan": ("delete Namespace",),
    f"{CONTROLLERS}namespaces.py:_Reading._read.<locals>.read_content": ("delete Namespace",),
    f"{CONTROLLERS}migrations.py:storage_version_migrator_controller.<locals>.plan.<locals>.<genexpr>": (MIGRATION,),
    f"{CONTROLLERS}garbage.py:Watches._follow_discovery": (*list_events("CustomResourceDefinition"), MIGRATION),
    # A cache may lack the pod that uses a claim, so the controller lists those of the namespace.
    f"{CONTROLLERS}storage_protection.py:pvc_protection_controller.<locals>.plan": ("delete PersistentVolumeClaim",),
    # A ServiceCIDR may go if others contain its addresses. kube-proxy has one chain with all of them.
    f"{CONTROLLERS}service_cidrs.py:service_cidr_controller.<locals>.plan": ("delete ServiceCIDR",),
    "components/proxy/app.py:Proxy._list_ranges": list_events("ServiceCIDR"),
    "components/proxy/packet_rules.py:PacketRules._replace": list_events("ServiceCIDR"),
    # A load balancer gets the lowest free address, and each node announces the list of all addresses that it can serve.
    "core/network/load_balancers/address_pools.py:_select_addresses": ("create Service LoadBalancer",),
    "components/proxy/packet_rules.py:PacketRules.find_ports": BALANCERS,
    "components/proxy/load_balancers.py:LoadBalancers.update": BALANCERS,
    # flanneld compares the kernel's entries with all nodes when a node joins or leaves.
    "components/flannel/app.py:Flannel._update": ("create Node", "delete Node"),
}
"""Functions that read many objects, with the events for which they may."""

WITHOUT_EXAMPLE = {"PodCertificateRequest"}
"""Only a kubelet can create one."""

BOUNDED = {
    "Client",
    "Env",
    "EventRecorder",
    "SharedParts",
    "Graph._absent",
    "resource_claim_controller.deleted",
    "TemplateCache._changes",
    "WorkQueue._delayed",
}
"""Caches with a limit of their own, which a few rounds do not reach, and the ways out of a component."""


async def sleep_until(env: Env, time_s: float) -> None:
    assert time_s > env.clock.monotonic()
    await asyncio.sleep(time_s - env.clock.monotonic())


async def measure_round(world: World, env: Env, start_s: float, probe: Application) -> dict[str, Operations]:
    """Returns the operations for each event in the life of one application, and for an idle minute."""
    measured = {}
    await sleep_until(env, start_s + 11.5)
    for name, request in (*probe.list_creations(), *probe.list_changes(), *probe.list_deletions()):
        with count_operations([function for function, events in EXEMPT.items() if name in events]) as measured[name]:
            await request()
            await asyncio.sleep(STEP_S)
    assert env.clock.monotonic() < start_s + 15
    await sleep_until(env, start_s + 52.5)
    with count_operations() as measured[IDLE]:
        await asyncio.sleep(60)
    return measured


def find_limit(event: str, count: int) -> float:
    """Returns how often a line may run with 4n applications if it ran `count` times with n.

    A loop over all objects of a kind adds 3n. In an idle minute it may, but two such loops within each other may not.
    """
    return 8 * count + 10 * N if event == IDLE else 1.25 * count + 2 * N


def test_each_exempt_function_exists() -> None:
    """With few applications, the next test would not notice that one was renamed."""

    def list_names(code: CodeType) -> set[str]:
        return {code.co_qualname}.union(*(list_names(each) for each in code.co_consts if isinstance(each, CodeType)))

    for file, name in (each.split(":") for each in EXEMPT):
        assert name in list_names(compile(Path(PACKAGE, file).read_text(), file, "exec")), file


def test_the_work_for_an_event_does_not_grow_with_unrelated_objects(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    async def main(env: Env) -> list[dict[str, Operations]]:
        rounds = []
        async with run_world(env, monkeypatch, tmp_path) as world:
            for index, numbers in enumerate((range(LOCAL + 1, N + 1), range(N + 1, 4 * N + 1))):
                for number in numbers:
                    # Some work is left for the next event. The last application is created slowly, so it leaves little.
                    await world.add_application(number, STEP_S / 10 if number == numbers[-1] else 0)
                rounds.append(await measure_round(world, env, index * ROUND_S, Application(world.client, 249 + index)))
                await sleep_until(env, (index + 1) * ROUND_S)
            pods = (await world.client.list(PODS))["items"]
            assert [bool(pod["spec"].get("nodeName")) for pod in pods] == [True] * 5 * 4 * N
            assert {
                each.kind for each in RESOURCES if each.plural in world.transport.watched
            } <= list_kinds() | WITHOUT_EXAMPLE
        return rounds

    few, many = run_virtual(main)
    grown = {
        f"{event}: {function}": f"line {line}: {few[event][function, line]} -> {count}"
        for event, operations in many.items()
        for (function, line), count in operations.items()
        if count > find_limit(event, few[event][function, line])
    }
    assert not grown, "\n".join(f"{place}, {counts}" for place, counts in grown.items())
    assert many[IDLE].total() <= 4.5 * few[IDLE].total()
    assert all(operations for event, operations in few.items() if event.startswith("create")), "the events are counted"


def test_deleted_objects_leave_nothing_behind(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    async def main(env: Env) -> None:
        counts = []
        async with run_world(env, monkeypatch, tmp_path) as world:
            for index in range(1, 2 * (N - 1) + 1):
                application = await world.add_application(LOCAL + index, STEP_S)
                for _, request in application.list_deletions():
                    await request()
                    await asyncio.sleep(STEP_S)
                await sleep_until(env, index * 60 - 2.5)
                if index % (N - 1) == 0:
                    counts.append(count_entries(world.components, BOUNDED))
        assert counts[1].total() <= counts[0].total(), dict(counts[1] - counts[0])

    run_virtual(main)
