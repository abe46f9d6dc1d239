"""Node lifecycle controller: marks nodes that stopped reporting, and adds taints that keep pods away or evict them.

A kubelet renews its Lease and posts its status. The controller stores when it last saw a change of either one, by its
own clock. So wrong clocks of nodes do not matter, and after a restart each node gets a full grace period. Time in which the
controller itself was paused does not count. `Health` stores these times. `observe` returns its next value, and the
caller keeps it.

    lease renewed ──> healthy ──(no change in the grace period)──> Ready=Unknown ──> NoSchedule taint
                                                       ──(at the zone's rate)──> NoExecute taint

The rate of NoExecute taints depends on the share of failed nodes in the zone. If no node is reachable, the cause is
probably the controller's own network, and it evicts no pods. `taint_eviction` deletes the pods.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from enum import Enum

from k8sfromscratch.api.conditions import condition_of, conditions_of, find_condition, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.times import format_time, parse_optional_time, parse_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.nodes import taints
from k8sfromscratch.core.controllers.plan import NOTHING, Emit, Patch, Plan, Step, Together, Update, Write, earliest


@record
class Monitoring:
    """Options with the names and defaults of upstream's flags."""

    monitor_period_s: float = 5.0
    grace_period_s: float = 50.0
    startup_grace_period_s: float = 60.0
    eviction_rate: float = 0.1
    """Nodes per second and zone that may get the NoExecute taint."""
    secondary_eviction_rate: float = 0.01
    unhealthy_zone_threshold: float = 0.55
    large_cluster_size_threshold: int = 50


@record
class Health:
    """The last heartbeat and lease renewal of a node, when this controller saw them change, and when it last looked."""

    heartbeat: str
    renewed: str
    probed_at: datetime
    checked_at: datetime


class ZoneState(Enum):
    NORMAL = "Normal"
    PARTIAL_DISRUPTION = "PartialDisruption"
    FULL_DISRUPTION = "FullDisruption"


GAP_MAX_S = 30.0
"""Time between two checks of a node that counts as silence of the node. The controller caused the rest itself."""
_CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


def observe(previous: Health | None, node: Object, lease: Object | None, now: datetime) -> Health:
    """Returns the node's next `Health`. For a node that has never posted a status, the time starts at its creation."""
    ready = condition_of(node, "Ready")
    heartbeat = (ready or {}).get("lastHeartbeatTime") or ""
    renewed = spec_of(lease).get("renewTime") or "" if lease is not None else ""
    if previous is None:
        probed_at = now if ready is not None else (parse_optional_time(objects.created_at(node)) or now)
        return Health(heartbeat, renewed, probed_at, now)
    if heartbeat != previous.heartbeat or (renewed and renewed != previous.renewed):
        return Health(heartbeat, renewed or previous.renewed, now, now)
    paused = max(now - previous.checked_at - timedelta(seconds=GAP_MAX_S), timedelta(0))
    return replace(previous, heartbeat=heartbeat, probed_at=previous.probed_at + paused, checked_at=now)


def plan(
    node: Object | None,
    health: Health | None,
    pods: Sequence[Object],
    nodes: Sequence[Object],
    now: datetime,
    options: Monitoring,
) -> Plan:
    """Returns the next steps for a node.

    `pods` are the pods on it. `nodes` are all nodes; they determine the zone's state.
    """
    if node is None or health is None or is_deleting(node):
        return NOTHING
    ready = condition_of(node, "Ready")
    grace_s = options.grace_period_s if ready is not None else options.startup_grace_period_s
    stale_in_s = seconds_until(health.probed_at + timedelta(seconds=grace_s), now)
    if stale_in_s <= 0 and any(
        (condition_of(node, kind) or {"status": ""})["status"] != "Unknown" for kind in _CONDITIONS
    ):
        return Plan(_set_conditions_unknown(node, now))
    allowed_in_s = eviction_allowed_in_s(node, nodes, now, options)
    evict = False if allowed_in_s is None else True if allowed_in_s <= 0 else None
    steps: list[Step] = []
    wanted = taints.desired_taints(node, evict=evict, now=now)
    if wanted != taints.taints_of(node):
        patch = {
            "metadata": {"uid": objects.uid(node), "resourceVersion": node["metadata"]["resourceVersion"]},
            "spec": {"taints": wanted or None},
        }
        steps.append(Patch(NODES, None, objects.name(node), patch))
    if ready is not None and ready["status"] == "Unknown":
        patches = tuple(_mark_not_ready(pod, now) for pod in pods if objects.is_pod_ready(pod))
        steps += [Together(patches)] if patches else []
    waiting_to_evict = allowed_in_s if allowed_in_s is not None and allowed_in_s > 0 else None
    return Plan(
        tuple(steps),
        requeue_after_s=earliest(options.monitor_period_s, stale_in_s if stale_in_s > 0 else None, waiting_to_evict),
        is_routine=not steps and (_is_ready(node) or evict is True),
    )


def _set_conditions_unknown(node: Object, now: datetime) -> tuple[Step, ...]:
    """Sets all conditions that the kubelet reports to Unknown."""
    conditions = list(conditions_of(node))
    moment = format_time(now)
    for kind in _CONDITIONS:
        present = find_condition(conditions, kind)
        if present is None:
            reason = {"reason": "NodeStatusNeverUpdated", "message": "Kubelet never posted node status."}
            unknown = {
                "type": kind,
                "status": "Unknown",
                "lastHeartbeatTime": objects.created_at(node),
                "lastTransitionTime": moment,
                **reason,
            }
        elif present["status"] == "Unknown":
            continue
        else:
            reason = {"reason": "NodeStatusUnknown", "message": "Kubelet stopped posting node status."}
            unknown = {**present, "status": "Unknown", "lastTransitionTime": moment, **reason}
        conditions = with_condition(conditions, unknown)
    was_ready = is_condition_true(node, "Ready")
    event = (
        Emit(node, "Normal", "NodeNotReady", f"Node {objects.name(node)} status is now: NodeNotReady")
        if was_ready
        else None
    )
    changed = objects.copy_with(node, status={**status_of(node), "conditions": conditions})
    return (Update(NODES, changed, subresource="status", done=event),)


def _mark_not_ready(pod: Object, now: datetime) -> Write:
    """Marks a pod as not ready, which removes it from its Services.

    Its kubelet reports the real state when it returns.
    """
    ready = {**(condition_of(pod, "Ready") or {}), "status": "False", "lastTransitionTime": format_time(now)}
    conditions = [ready if c.get("type") == "Ready" else c for c in conditions_of(pod)]
    identity = {"uid": objects.uid(pod), "resourceVersion": pod["metadata"]["resourceVersion"]}
    event = Emit(pod, "Warning", "NodeNotReady", "Node is not ready")
    patch = {"metadata": identity, "status": {"conditions": conditions}}
    return Patch(
        PODS,
        objects.namespace(pod),
        objects.name(pod),
        patch,
        subresource="status",
        done=event,
        ignore=frozenset({"NotFound"}),
    )


# Zones.


def zone_of(node: Object) -> tuple[str, str]:
    labels = labels_of(node)
    return labels.get("topology.kubernetes.io/region", ""), labels.get("topology.kubernetes.io/zone", "")


def judge_zone(nodes: Sequence[Object], options: Monitoring) -> ZoneState:
    unready = sum(not _is_ready(node) for node in nodes)
    if unready and unready == len(nodes):
        return ZoneState.FULL_DISRUPTION
    if unready > 2 and unready / len(nodes) >= options.unhealthy_zone_threshold:
        return ZoneState.PARTIAL_DISRUPTION
    return ZoneState.NORMAL


def eviction_allowed_in_s(node: Object, nodes: Sequence[Object], now: datetime, options: Monitoring) -> float | None:
    """Returns the seconds until the node may get the NoExecute taint, or None while the zones' state forbids it.

    The nodes of a zone get the taint one after another.
    """
    zones: dict[tuple[str, str], list[Object]] = {}
    for other in nodes:
        zones.setdefault(zone_of(other), []).append(other)
    if all(judge_zone(members, options) is ZoneState.FULL_DISRUPTION for members in zones.values()):
        return None
    if taints.evicting_since(node) is not None:
        return 0.0
    members = zones.get(zone_of(node), [node])
    rate = options.eviction_rate
    if judge_zone(members, options) is ZoneState.PARTIAL_DISRUPTION:
        rate = options.secondary_eviction_rate if len(members) > options.large_cluster_size_threshold else 0.0
    if rate <= 0:
        return options.monitor_period_s
    # A kubelet can register its node with any time. The minute allows for the clocks of several masters.
    latest = format_time(now + timedelta(minutes=1))
    last = max((since for other in members if (since := taints.evicting_since(other) or "") <= latest), default="")
    return max(seconds_until(parse_time(last) + timedelta(seconds=1 / rate), now), 0.0) if last else 0.0


def _is_ready(node: Object) -> bool:
    return is_condition_true(node, "Ready")
