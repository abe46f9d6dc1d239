"""Reads the fields that the scheduler needs from a pod.

A pod's requests follow KEP-753. The requests of containers and restartable init containers (sidecars) add up. Each
other init container needs its own requests and those of the sidecars before it. The pod needs the larger value, plus
its overhead.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TypeAlias

import orjson

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.label_keys import read_selector
from k8sfromscratch.api.pods.resources import build_reserved_spec
from k8sfromscratch.api.pods.spec import long_running_containers
from k8sfromscratch.api.volume_fields import claim_names
from k8sfromscratch.common.bounded_cache import cached, shrink
from k8sfromscratch.common.records import record
from k8sfromscratch.core.dra.claims import find_claim_names, is_template_used
from k8sfromscratch.core.dra.extended import ResourceUse, read_uses
from k8sfromscratch.core.pods.requests import (
    pod_requests,
)
from k8sfromscratch.core.scheduling.profile import DEFAULT_PROFILE, Profile

Group: TypeAlias = tuple[str, tuple[tuple[str, str], ...]]
"""Namespace and labels of pods. A selector matches either all pods of a group or no pod."""
FEW_LABELS_MAX = 32


class ManyLabels(tuple[tuple[str, str], ...]):
    """The labels of a group, if it has many. A pod can have as many terms, so a term must not read all labels."""

    def __init__(self, items: Iterable[tuple[str, str]]) -> None:
        self.by_key, self._hash = dict(self), super().__hash__()

    def __hash__(self) -> int:
        return self._hash


@record
class AffinityTerm:
    """One pod affinity or anti-affinity term. If `selector` is None, the term matches no pod."""

    topology_key: str
    selector: Mapping[str, Any] | None
    namespaces: frozenset[str]
    namespace_selector: Mapping[str, Any] | None
    weight: int
    identity: str
    """Equal for terms that select the same pods and have the same topology key."""


@record
class SpreadConstraint:
    """One topology spread constraint."""

    topology_key: str
    max_skew: int
    hard: bool
    selector: Mapping[str, Any] | None
    """If it is None, the constraint selects no pod."""
    min_domains: int
    honor_affinity: bool
    honor_taints: bool
    identity: str
    """Equal for constraints that select the same pods of a namespace and have the same topology key."""


@record
class ClaimReference:
    """A ResourceClaim of a pod."""

    name: str
    is_created: bool
    """True if it was created for this pod from a template."""


@record
class PodInfo:
    """The fields of a pod that the scheduler needs.

    `requests` contains cpu in milli-units, memory and ephemeral-storage in bytes, other resources in whole units, and
    always `pods`: 1.
    """

    key: str
    uid: str
    namespace: str
    name: str
    labels: Mapping[str, str]
    priority: int
    requests: Mapping[str, int]
    nonzero_cpu_m: int
    nonzero_memory: int
    tolerations: Sequence[Mapping[str, Any]]
    node_selector: Mapping[str, str]
    required_node_terms: Sequence[Mapping[str, Any]] | None
    preferred_node_terms: Sequence[Mapping[str, Any]]
    node_name: str
    nominated_node: str
    ports: frozenset[tuple[str, str, int]]
    """(host IP, protocol, host port)."""
    required_affinity: tuple[AffinityTerm, ...]
    required_anti_affinity: tuple[AffinityTerm, ...]
    preferred_affinity: tuple[AffinityTerm, ...]
    """Anti-affinity terms have negative weights."""
    spread: tuple[SpreadConstraint, ...]
    images: tuple[str, ...]
    claims: Mapping[str, bool]
    """Names of the persistent volume claims, and whether each belongs to an ephemeral volume."""
    resource_claims: tuple[ClaimReference, ...]
    """The claims for devices (dynamic resource allocation)."""
    device_resources: tuple[ResourceUse, ...]
    """The extended resources of its containers. Devices of ResourceSlices can provide them."""
    gated: bool
    """True if the pod has scheduling gates, or if a ResourceClaim is not created yet from its template."""
    preemption_policy: str
    group: Group
    template: bytes
    """Equal for pods with the same filter results and scores on a node, apart from host ports and the influence of
    other pods.
    """
    is_deleting: bool = False
    profile: Profile = DEFAULT_PROFILE


def read_pod(obj: Object, profile: Profile = DEFAULT_PROFILE) -> PodInfo:
    """Reads a pod that the scheduler places with this profile."""
    meta, spec = obj["metadata"], build_reserved_spec(obj)
    namespace, name = meta.get("namespace", ""), meta["name"]
    labels = meta.get("labels") or {}
    requests = pod_requests(spec)
    nonzero = pod_requests(spec, defaults=True)
    affinity = spec.get("affinity") or {}
    node_affinity = affinity.get("nodeAffinity") or {}
    required = node_affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    preferred = (
        *(node_affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()),
        *profile.preferred_node_terms,
    )
    tolerations, node_selector = spec.get("tolerations") or (), spec.get("nodeSelector") or {}
    images = tuple(c.get("image", "") for field in ("initContainers", "containers") for c in spec.get(field) or ())
    selection = (tolerations, node_selector, required, preferred, spec.get("nodeName"), images)
    template = (profile.name, requests, nonzero, *selection)
    resource_claims = find_claim_names(obj)
    pod_affinity, anti_affinity = affinity.get("podAffinity") or {}, affinity.get("podAntiAffinity") or {}
    return PodInfo(
        key=f"{namespace}/{name}",
        uid=meta.get("uid", ""),
        namespace=namespace,
        name=name,
        labels=labels,
        priority=int(spec.get("priority") or 0),
        requests={**requests, "pods": 1},
        nonzero_cpu_m=nonzero.get("cpu", 0),
        nonzero_memory=nonzero.get("memory", 0),
        tolerations=tolerations,
        node_selector=node_selector,
        required_node_terms=required.get("nodeSelectorTerms") or () if required is not None else None,
        preferred_node_terms=preferred,
        node_name=spec.get("nodeName") or "",
        nominated_node=status_of(obj).get("nominatedNodeName") or "",
        ports=_share(frozenset(_host_ports(obj))),
        required_affinity=tuple(_read_terms(pod_affinity, labels, namespace)),
        required_anti_affinity=tuple(_read_terms(anti_affinity, labels, namespace)),
        preferred_affinity=(
            *_read_weighted_terms(pod_affinity, labels, namespace, 1),
            *_read_weighted_terms(anti_affinity, labels, namespace, -1),
        ),
        spread=tuple(read_spread_constraint(c, labels) for c in spec.get("topologySpreadConstraints") or ()),
        images=_share(images),
        claims=claim_names(obj),
        resource_claims=tuple(
            ClaimReference(name, is_template_used(obj, entry)) for entry, name in resource_claims.items() if name
        ),
        device_resources=read_uses(spec) if any("/" in name for name in requests) else (),
        gated=bool(spec.get("schedulingGates")) or None in resource_claims.values(),
        preemption_policy=spec.get("preemptionPolicy") or "PreemptLowerPriority",
        group=_share((namespace, (tuple if len(labels) <= FEW_LABELS_MAX else ManyLabels)(sorted(labels.items())))),
        template=_share(shrink(orjson.dumps(template, option=orjson.OPT_SORT_KEYS))),
        is_deleting=bool(meta.get("deletionTimestamp")),
        profile=profile,
    )


@cached()
def _share(value: Any) -> Any:
    """Returns an equal value of a recent pod, so that the pods of a ReplicaSet need its memory only once."""
    return value


def _host_ports(pod: Mapping[str, Any]) -> Iterable[tuple[str, str, int]]:
    for container in long_running_containers(pod):
        for port in container.get("ports") or ():
            if port.get("hostPort"):
                yield port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", int(port["hostPort"])


def _read_terms(affinity: Mapping[str, Any], labels: Mapping[str, str], namespace: str) -> Iterable[AffinityTerm]:
    for term in affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ():
        yield _read_term(term, labels, namespace, 0)


def _read_weighted_terms(
    affinity: Mapping[str, Any], labels: Mapping[str, str], namespace: str, sign: int
) -> Iterable[AffinityTerm]:
    for weighted in affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
        yield _read_term(
            weighted.get("podAffinityTerm") or {}, labels, namespace, sign * int(weighted.get("weight") or 0)
        )


def _read_term(term: Mapping[str, Any], labels: Mapping[str, str], namespace: str, weight: int) -> AffinityTerm:
    selector = read_selector(term, labels)
    namespace_selector = term.get("namespaceSelector")
    namespaces = frozenset(term.get("namespaces") or ())
    if not namespaces and namespace_selector is None:
        namespaces = frozenset({namespace})
    key = term.get("topologyKey") or ""
    return AffinityTerm(
        key,
        selector,
        namespaces,
        namespace_selector,
        weight,
        repr((key, selector, sorted(namespaces), namespace_selector)),
    )


def read_spread_constraint(constraint: Mapping[str, Any], labels: Mapping[str, str]) -> SpreadConstraint:
    selector = read_selector(constraint, labels)
    topology_key = constraint.get("topologyKey") or ""
    return SpreadConstraint(
        topology_key=topology_key,
        max_skew=int(constraint.get("maxSkew") or 1),
        hard=constraint.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule",
        selector=selector,
        min_domains=int(constraint.get("minDomains") or 1),
        honor_affinity=constraint.get("nodeAffinityPolicy", "Honor") == "Honor",
        honor_taints=constraint.get("nodeTaintsPolicy", "Ignore") == "Honor",
        identity=repr((topology_key, selector)),
    )
