"""Cases with large objects that refer to each other, such as the target ports of a Service and the ports of its pod.

Work for each pair of their items grows with the square of the size. A schema does not show these references, so a table
lists them. All objects are valid, and reach the controllers, the scheduler and the nodes.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import Any, NamedTuple

import orjson

from k8sfromscratch.api.objects import Object
from tests.support.recorded.generated import path_of
from tests.support.tenant.cases import JSON, MERGE, NAME, Answer, Send
from tests.support.tenant.namespace import AT_ONCE, POD_SPEC, remove

Objects = Mapping[str, Object]
"""Objects by their kind, in the order of their creation."""
Build = Callable[[list[str]], Objects]
"""Returns objects whose lists have an item for each of the names."""

_LABELS = {"name": NAME}
_SELECTOR = {"matchLabels": _LABELS}
_CONTAINER = POD_SPEC["containers"][0]
_CLAIM = {"storageClassName": "a", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}
_HOST = "kubernetes.io/hostname"


def _pod(labels: Mapping[str, str] = _LABELS, **spec: object) -> Object:
    return {"metadata": {"labels": labels}, "spec": {**POD_SPEC, **spec}}


def _pod_with_ports(names: list[str]) -> Object:
    ports = [{"name": name, "containerPort": number} for number, name in enumerate(names, 1)]
    return _pod(containers=[{**_CONTAINER, "ports": ports}])


def _service(names: list[str], **spec: object) -> Object:
    ports = [{"name": name, "port": number, "targetPort": name} for number, name in enumerate(names, 1)]
    return {"spec": {"selector": _LABELS, "ports": ports, **spec}}


def _workload(template: Object, **spec: object) -> Object:
    return {"spec": {"selector": _SELECTOR, "template": template, **spec}}


def _containers(names: list[str], **fields: object) -> list[Object]:
    return [{"name": name, "image": "i", **fields} for name in names]


def _select_labels(names: list[str]) -> Objects:
    labels = dict.fromkeys(names, "b")
    expressions = [{"key": name, "operator": "Exists"} for name in names]
    return {
        "Deployment": {"spec": {"selector": {"matchLabels": labels}, "template": _pod(labels)}},
        "Service": {"spec": {"selector": labels, "ports": [{"port": 80}]}},
        "PodDisruptionBudget": {"spec": {"selector": {"matchExpressions": expressions}, "minAvailable": 1}},
        "NetworkPolicy": {"spec": {"podSelector": {"matchLabels": labels}}},
    }


def _allow_ports(names: list[str]) -> Objects:
    ports, peers = [{"port": name} for name in names], [{"podSelector": {"matchLabels": {name: "b"}}} for name in names]
    policy = {
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"from": peers, "ports": ports}],
        "egress": [{"to": peers, "ports": ports}],
    }
    return {"NetworkPolicy": {"spec": {"podSelector": _SELECTOR, **policy}}, "Pod": _pod_with_ports(names)}


def _allow_peers(names: list[str], *, is_one_rule: bool, has_ranges: bool) -> Objects:
    peers: list[Object] = [
        {"ipBlock": {"cidr": f"11.{number >> 8}.{number & 255}.0/25"}}
        if has_ranges
        else {"podSelector": {"matchLabels": {name: "b"}}}
        for number, name in enumerate(names)
    ]
    ports = [{"port": 2 * number + 1} for number in range(len(names))]
    rules = [{"from": [peer], "ports": [port]} for peer, port in zip(peers, ports, strict=True)]
    spec = {"podSelector": _SELECTOR, "ingress": [{"from": peers, "ports": ports}] if is_one_rule else rules}
    return {"NetworkPolicy": {"spec": spec}, "Pod": _pod({**_LABELS, **dict.fromkeys(names, "b")})}


def _exclude_ranges(names: list[str]) -> Objects:
    excluded = [f"11.{number >> 8}.{number & 255}.0/25" for number in range(len(names))]
    rules = [{"from": [{"ipBlock": {"cidr": "11.0.0.0/8", "except": excluded}}]}]
    return {"NetworkPolicy": {"spec": {"podSelector": _SELECTOR, "ingress": rules}}, "Pod": _pod()}


def _route(names: list[str], *, has_hosts: bool) -> Objects:
    paths = [
        {"path": f"/{name}", "pathType": "Prefix", "backend": {"service": {"name": NAME, "port": {"name": name}}}}
        for name in names
    ]
    hosts = [f"{name}.example.com" for name in names]
    rules = [{"host": host, "http": {"paths": [path]}} for host, path in zip(hosts, paths, strict=True)]
    spec = {"rules": rules, "tls": [{"hosts": [host], "secretName": "a"} for host in hosts]}
    return {
        "Pod": _pod_with_ports(names),
        "Service": _service(names),
        "Ingress": {"spec": spec if has_hosts else {"rules": [{"http": {"paths": paths}}]}},
    }


def _prefer(names: list[str], kind: str) -> Objects:
    terms = [{"topologyKey": _HOST, "labelSelector": {"matchLabels": {name: "b"}}} for name in names]
    weighted = [{"weight": 1, "podAffinityTerm": term} for term in terms]
    affinity = {kind: {"preferredDuringSchedulingIgnoredDuringExecution": weighted}}
    return {"ReplicaSet": _workload(_pod({**_LABELS, **dict.fromkeys(names, "b")}, affinity=affinity), replicas=2)}


def _spread(names: list[str]) -> Objects:
    constraint = {"maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": _SELECTOR}
    constraints = [{**constraint, "topologyKey": name} for name in names]
    return {"ReplicaSet": _workload(_pod(topologySpreadConstraints=constraints), replicas=2)}


def _request(names: list[str]) -> Objects:
    limits = {f"example.com/{name}": "1" for name in names}
    return {"Pod": _pod(containers=[{**_CONTAINER, "resources": {"limits": limits}}])}


def _request_each(names: list[str]) -> Objects:
    containers = [{"name": name, "image": "i", "resources": {"limits": {f"example.com/{name}": "1"}}} for name in names]
    return {"Pod": _pod(initContainers=[{**each, "restartPolicy": "Always"} for each in containers])}


def _mount(names: list[str], source: Object) -> Object:
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in names]
    volumes = [{"name": name, **source} for name in names]
    return _pod(volumes=volumes, containers=[{**_CONTAINER, "volumeMounts": mounts}])


def _claim_for_each(names: list[str]) -> Objects:
    """Each claim costs several requests, so there are fewer of them."""
    names = names[: len(names) // 16 + 1]
    claims = [{"metadata": {"name": name}, "spec": {**_CLAIM, "storageClassName": "missing"}} for name in names]
    return {"StatefulSet": _workload(_mount(names, {}), volumeClaimTemplates=claims)}


def _scale(names: list[str]) -> Objects:
    target = {"type": "Utilization", "averageUtilization": 50}
    metrics = [
        {"type": "ContainerResource", "containerResource": {"name": "cpu", "container": name, "target": target}}
        for name in names
    ]
    reference = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": NAME}
    return {
        "ReplicaSet": _workload(_pod(containers=_containers(names, resources={"requests": {"cpu": "1m"}}))),
        "HorizontalPodAutoscaler": {"spec": {"maxReplicas": 1, "scaleTargetRef": reference, "metrics": metrics}},
    }


def _run_job(names: list[str]) -> Objects:
    """The pod ends at once. The work of a later end would count for another step.

    A status is much larger than its container. With all names, it would exceed the limit of etcd, and be retried.
    """
    pod = _pod(restartPolicy="OnFailure", containers=_containers(names[::16]))
    pod["metadata"]["annotations"] = {"k8sfromscratch.io/simulated-run-s": "0"}
    return {"Job": {"spec": {"template": pod}}}


def _wait_for_gates(names: list[str]) -> Objects:
    return {"Pod": _pod(readinessGates=[{"conditionType": name} for name in names])}


def _tolerate(names: list[str]) -> Objects:
    tolerations = [{"key": name, "operator": "Exists", "effect": "NoExecute"} for name in names]
    return {"DaemonSet": _workload(_pod(tolerations=tolerations))}


def _overlap_ports(names: list[str]) -> Objects:
    rules = [
        {"from": [{"podSelector": {"matchLabels": {name: "b"}}}], "ports": [{"port": number, "endPort": 65535}]}
        for number, name in enumerate(names, 1)
    ]
    return {"NetworkPolicy": {"spec": {"podSelector": _SELECTOR, "ingress": rules}}, "Pod": _pod()}


def _build_rejected_pod(names: list[str], **spec: Any) -> Object:
    """Pod Security rejects this template's pods. A controller that builds all of them first needs the product."""
    return _pod(hostNetwork=True, containers=[{**_CONTAINER, "env": [{"name": name} for name in names]}], **spec)


COMBINATIONS: Mapping[str, Build] = {
    "target ports and ports": lambda names: {"Pod": _pod_with_ports(names), "Service": _service(names)},
    "headless ports": lambda names: {"Pod": _pod_with_ports(names), "Service": _service(names, clusterIP="None")},
    "selectors and labels": _select_labels,
    "allowed ports and peers": _allow_ports,
    "rules with pods": lambda names: _allow_peers(names, is_one_rule=False, has_ranges=False),
    "rules with ranges": lambda names: _allow_peers(names, is_one_rule=False, has_ranges=True),
    "pods and ports of a rule": lambda names: _allow_peers(names, is_one_rule=True, has_ranges=False),
    "ranges and ports of a rule": lambda names: _allow_peers(names, is_one_rule=True, has_ranges=True),
    "overlapping ports": _overlap_ports,
    "excluded ranges": _exclude_ranges,
    "paths and ports": lambda names: _route(names, has_hosts=False),
    "hosts and certificates": lambda names: _route(names, has_hosts=True),
    "affinities and labels": lambda names: _prefer(names, "podAffinity"),
    "anti-affinities and labels": lambda names: _prefer(names, "podAntiAffinity"),
    "spread constraints": _spread,
    "resources": _request,
    "sidecars and resources": _request_each,
    "containers and statuses": _run_job,
    "init containers and statuses": lambda names: {"Pod": _pod(initContainers=_containers(names))},
    "readiness gates": _wait_for_gates,
    "tolerations": _tolerate,
    "volumes of one claim": lambda names: {
        "PersistentVolumeClaim": {"spec": _CLAIM},
        "Pod": _mount(names, {"persistentVolumeClaim": {"claimName": NAME}}),
    },
    "claim templates and volumes": _claim_for_each,
    "metrics and containers": _scale,
    "replicas and template of a StatefulSet": lambda names: {
        "StatefulSet": _workload(_build_rejected_pod(names), replicas=len(names) // 8, podManagementPolicy="Parallel")
    },
    "replicas and template of a ReplicaSet": lambda names: {
        "ReplicaSet": _workload(_build_rejected_pod(names), replicas=len(names) // 8)
    },
    "parallelism and template of a Job": lambda names: {
        "Job": {"spec": {"template": _build_rejected_pod(names, restartPolicy="Never"), "parallelism": len(names) // 8}}
    },
}


class Combination(NamedTuple):
    name: str
    build: Build

    def __str__(self) -> str:
        return f"combination of {self.name}"

    @property
    def subject(self) -> Hashable:
        return self.name

    def play(self, size_bytes: int, send: Send) -> dict[str, Answer]:
        """Creates the objects, gives each a new annotation, and deletes them. The largest one has the size."""
        item_bytes = max(len(orjson.dumps(obj)) for obj in self.build(list_names(100, 0)).values()) // 100
        objs = self.build(list_names(size_bytes // max(item_bytes, 20) + 1, size_bytes))
        answers: dict[str, Answer] = {}
        for kind, obj in objs.items():
            body = orjson.dumps({**obj, "metadata": {**obj.get("metadata", {}), "name": NAME}})
            answers[f"create {kind}"] = created = send("POST", path_of(kind), {"content-type": JSON}, body)
            assert created.status in (201, 413), f"{self}: {created.body[:1000]!r}"
        for kind in objs:
            patch = b'{"metadata":{"annotations":{"a":"b"}}}'
            answers[f"change {kind}"] = send("PATCH", path_of(kind, NAME), {"content-type": MERGE}, patch)
        for kind in reversed(list(objs)):
            answers[f"delete {kind}"] = send("DELETE", path_of(kind, NAME), {}, AT_ONCE)
            remove(path_of(kind, NAME), send)
        return answers


def generate_combinations() -> Iterator[Combination]:
    return (Combination(name, build) for name, build in COMBINATIONS.items())


def list_names(count: int, size_bytes: int) -> list[str]:
    """Each size has its own names, so that it finds no results of another size in caches."""
    return [f"n{size_bytes % 97:02}-{number:05}" for number in range(count)]
