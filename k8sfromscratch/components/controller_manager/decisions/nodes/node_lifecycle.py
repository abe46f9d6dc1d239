"""Node lifecycle controller: marks nodes that stopped reporting, and adds taints that keep pods away or evict them.

A kubelet renews its Lease and posts its status. The controller stores when it last saw a change of either one, by its
own clock. So wrong clocks of nodes do not matter, and after a restart each node gets a full grace period. Time in which the
controller itself was paused does not count. After an outage of the apiserver, each node gets a full grace period, too.
`Health` stores these times. `observe` returns its next value, and the caller keeps it.

    lease renewed ──> healthy ──(no change in the grace period)──> Ready=Unknown ──> NoSchedule taint
                                                       ──(at the zone's rate)──> NoExecute taint

If peers agree that the node is silent (`agreement`), one missed renewal replaces the grace period.

The rate of NoExecute taints depends on the share of failed nodes in the zone. If no node is reachable, the cause is
probably the controller's own network, and it evicts no pods. `taint_eviction` deletes the pods.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Sequence
from dataclasses import field, replace
from datetime import datetime, timedelta
from enum import Enum

from k8sfromscratch.api.conditions import condition_of, conditions_of, find_condition, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.times import format_time, parse_optional_time, parse_time, seconds_until
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.core import objects
from k8sfromscratch.core.node_failures import AGREED, is_agreed_unreachable, read_renewal_s
from k8sfromscratch.core.plan import NOTHING, Emit, Patch, Plan, Step, Together, Update, Write, earliest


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
    renewed_before: str = ""
    """The previous value of `renewed`. A cache can still contain it after the apiserver has returned a newer one."""


class ZoneState(Enum):
    NORMAL = "Normal"
    PARTIAL_DISRUPTION = "PartialDisruption"
    FULL_DISRUPTION = "FullDisruption"


GAP_MAX_S = 30.0
"""Time between two checks of a node that counts as silence of the node. The controller caused the rest itself."""
QUIET_MAX_S = 20.0
"""The longest time between two checks of a ready node. The caller observes the renewals of its lease meanwhile."""
LATE_S = 2.0
"""A renewal counts as missed if it is this late."""
_CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


def observe(previous: Health | None, node: Object, lease: Object | None, now: datetime) -> Health:
    """Returns the node's next `Health`. For a node that has never posted a status, the time starts at its creation."""
    ready = condition_of(node, "Ready")
    heartbeat = (ready or {}).get("lastHeartbeatTime") or ""
    renewed = spec_of(lease).get("renewTime") or "" if lease is not None else ""
    if previous is None:
        probed_at = now if ready is not None else (parse_optional_time(objects.created_at(node)) or now)
        return Health(heartbeat, renewed, probed_at, now)
    if heartbeat != previous.heartbeat or (renewed and renewed not in (previous.renewed, previous.renewed_before)):
        return Health(heartbeat, renewed or previous.renewed, now, now, previous.renewed)
    paused = max(now - previous.checked_at - timedelta(seconds=GAP_MAX_S), timedelta(0))
    return replace(previous, heartbeat=heartbeat, probed_at=previous.probed_at + paused, checked_at=now)


def excuse(health: Health, outage_at: datetime | None) -> Health:
    """Starts the grace period again at the last time at which the apiserver did not respond."""
    return replace(health, probed_at=outage_at) if outage_at is not None and outage_at > health.probed_at else health


def shorten_grace(options: Monitoring, lease: Object | None) -> Monitoring:
    """Returns the options for a node that its peers report. Slow machines have a longer grace period, and keep the ratio."""
    slowness = max(options.grace_period_s / Monitoring().grace_period_s, 1.0)
    return replace(options, grace_period_s=min((read_renewal_s(lease) + LATE_S) * slowness, options.grace_period_s))


def is_silent(node: Object, health: Health, now: datetime, options: Monitoring, *, share: float = 1.0) -> bool:
    """Returns whether this share of the grace period has passed, and the node's conditions do not show it yet."""
    return (now - health.probed_at).total_seconds() >= share * _grace_s(node, options) and any(
        (condition_of(node, kind) or {"status": ""})["status"] != "Unknown" for kind in _CONDITIONS
    )


def _grace_s(node: Object, options: Monitoring) -> float:
    return options.grace_period_s if condition_of(node, "Ready") is not None else options.startup_grace_period_s


def plan(
    node: Object | None,
    health: Health | None,
    pods: Iterable[Object],
    zones: "Zones",
    now: datetime,
    options: Monitoring,
    witnesses: Sequence[str] = (),
) -> Plan:
    """Returns the next steps for a node. `pods` are the pods on it. `zones` counts all nodes, including this one.

    `witnesses` is empty, or has the peers that agree. `options` then are those of `shorten_grace`.
    """
    if node is None or health is None or is_deleting(node):
        return NOTHING
    is_unknown = taints.ready_taint(node) == taints.UNREACHABLE
    if is_silent(node, health, now, options) or (witnesses and is_unknown and not is_agreed_unreachable(node)):
        return Plan(_set_conditions_unknown(node, witnesses, now))
    ready = condition_of(node, "Ready")
    stale_in_s = seconds_until(health.probed_at + timedelta(seconds=_grace_s(node, options)), now)
    allowed_in_s = eviction_allowed_in_s(node, zones, now, options) if taints.ready_taint(node) is not None else 0.0
    evict = False if allowed_in_s is None else True if allowed_in_s <= 0 else None
    steps: list[Step] = []
    wanted = taints.desired_taints(node, evict=evict, now=now)
    if wanted != taints.taints_of(node):
        patch = {
            "metadata": {"uid": objects.uid(node), "resourceVersion": node["metadata"]["resourceVersion"]},
            "spec": {"taints": wanted or None},
        }
        steps.append(Patch(NODES, None, objects.name(node), patch))
    if labels := _find_beta_labels(node):
        steps.append(Patch(NODES, None, objects.name(node), {"metadata": {"uid": objects.uid(node), "labels": labels}}))
    if ready is not None and ready["status"] == "Unknown":
        patches = tuple(_mark_not_ready(pod, now) for pod in pods if objects.is_pod_ready(pod))
        steps += [Together(patches)] if patches else []
    period_s = options.monitor_period_s
    if not steps and _is_ready(node):  # nothing can be due before half of the grace period has passed
        period_s = max(period_s, min(stale_in_s - options.grace_period_s / 2, QUIET_MAX_S))
    waiting_to_evict = allowed_in_s if allowed_in_s is not None and allowed_in_s > 0 else None
    return Plan(
        tuple(steps),
        requeue_after_s=earliest(period_s, stale_in_s if stale_in_s > 0 else None, waiting_to_evict),
        is_routine=not steps and (_is_ready(node) or evict is True),
    )


def _find_beta_labels(node: Object) -> dict[str, str]:
    """Returns the deprecated labels that are missing or differ from their successors. Old manifests select by them."""
    labels = labels_of(node)
    return {
        f"beta.{key}": labels[key]
        for key in ("kubernetes.io/os", "kubernetes.io/arch")
        if key in labels and labels.get(f"beta.{key}") != labels[key]
    }


def _set_conditions_unknown(node: Object, witnesses: Sequence[str], now: datetime) -> tuple[Step, ...]:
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
    if witnesses:
        message = f"The node has missed a renewal of its lease, and does not answer {', '.join(witnesses)}."
        agreed = {**(find_condition(conditions, "Ready") or {}), "reason": AGREED, "message": message}
        conditions = with_condition(conditions, agreed)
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


@mutable_record
class Zone:
    """The numbers of a zone's nodes."""

    size: int = 0
    unready: int = 0
    tainted_at: list[str] = field(default_factory=list)
    """When nodes got their NoExecute taint, in ascending order."""


class Zones:
    """Counts the nodes of each zone, so that the plan of one node does not read the others."""

    def __init__(self, nodes: Iterable[Object] = ()) -> None:
        self.ready = 0
        """The number of ready nodes in all zones."""
        self._zones: dict[tuple[str, str], Zone] = {}
        for node in nodes:
            self.replace(None, node)

    def find(self, node: Object) -> Zone:
        return self._zones.get(zone_of(node)) or Zone()

    def replace(self, old: Object | None, new: Object | None) -> None:
        """Counts a new, changed or deleted node."""
        if new is not None:
            self._count(new, 1)
        if old is not None:
            self._count(old, -1)

    def _count(self, node: Object, difference: int) -> None:
        zone = self._zones.setdefault(zone_of(node), Zone())
        zone.size += difference
        if _is_ready(node):
            self.ready += difference
        else:
            zone.unready += difference
        since = taints.evicting_since(node)
        if since and difference > 0:
            insort(zone.tainted_at, since)
        elif since:
            del zone.tainted_at[bisect_left(zone.tainted_at, since)]
        if not zone.size:
            del self._zones[zone_of(node)]


def judge_zone(zone: Zone, options: Monitoring) -> ZoneState:
    if zone.unready and zone.unready == zone.size:
        return ZoneState.FULL_DISRUPTION
    if zone.unready > 2 and zone.unready / zone.size >= options.unhealthy_zone_threshold:
        return ZoneState.PARTIAL_DISRUPTION
    return ZoneState.NORMAL


def eviction_allowed_in_s(node: Object, zones: Zones, now: datetime, options: Monitoring) -> float | None:
    """Returns the seconds until the node may get the NoExecute taint, or None while the zones' state forbids it.

    The nodes of a zone get the taint one after another.
    """
    if not zones.ready:
        return None
    if taints.evicting_since(node) is not None:
        return 0.0
    zone, rate = zones.find(node), options.eviction_rate
    if judge_zone(zone, options) is ZoneState.PARTIAL_DISRUPTION:
        rate = options.secondary_eviction_rate if zone.size > options.large_cluster_size_threshold else 0.0
    if rate <= 0:
        return options.monitor_period_s
    # A kubelet can register its node with any time. The minute allows for the clocks of several masters.
    latest = format_time(now + timedelta(minutes=1))
    count = bisect_right(zone.tainted_at, latest)
    last = zone.tainted_at[count - 1] if count else ""
    return max(seconds_until(parse_time(last) + timedelta(seconds=1 / rate), now), 0.0) if last else 0.0


def _is_ready(node: Object) -> bool:
    return is_condition_true(node, "Ready")
