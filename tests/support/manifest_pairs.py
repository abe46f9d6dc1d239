"""Generates two valid versions of the setting `manifests`, in which objects change, move, appear and leave.

Each decision has a label. The second version repeats most decisions of the first one, and draws the others again.
A value of None omits its field, so that the apiserver's defaults differ between the versions too.
"""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.objects import Object
from k8sfromscratch.provisioning.model.sections.manifests import Source

ENTRIES = ("file-1", "file-2", "chart-1", "chart-2")
RBAC = "rbac.authorization.k8s.io"
SCHEMA = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.org"},
    "spec": {
        "group": "example.org",
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": SCHEMA}}],
    },
}


@dataclass(frozen=True)
class Draw:
    """The decisions of one version. `changes` is the share of those that are drawn again; it is 0 in the first version."""

    seed: int
    changes: float
    subject: str = ""

    def __call__(self, label: str, *options: Any) -> Any:
        source = random.Random(f"{self.seed} {self.subject} {label}")
        first, second = source.choice(options), source.choice(options)
        return second if source.random() < self.changes else first


def build_pod(draw: Draw, restart: str | None = None) -> Object:
    variables = [{"name": name, "value": name} for name in draw("variables", "", "a", "ab", "ba")]
    ports = draw("ports", [], [(53, None)], [(53, "UDP")], [(53, "TCP"), (53, "UDP")], [(80, None), (53, "UDP")])
    container = {
        "name": "main",
        "image": draw("image", "web:latest", "web:1", "web:2"),
        "imagePullPolicy": draw("pull", None, None, "Never"),
        "env": variables or None,
        "ports": [{"containerPort": port, "protocol": protocol} for port, protocol in ports] or None,
        "readinessProbe": draw("probe", None, {"httpGet": {"port": 80}}, {"exec": {"command": ["true"]}}),
    }
    volume = draw("volume", None, {"emptyDir": {}}, {"configMap": {"name": "a"}}, {"secret": {"secretName": "a"}})
    return {
        "containers": [container, *draw("second", [], [], [{"name": "second", "image": "second:1"}])],
        "serviceAccountName": draw("account", None, "web"),
        "nodeSelector": draw("nodes", None, {"disk": "ssd"}, {"zone": "a"}),
        "volumes": volume and [{"name": "data", **volume}],
        "restartPolicy": restart,
    }


def build_workload(draw: Draw, **fields: Any) -> Object:
    labels = {"app": draw.subject} | draw("selector", {}, {}, {}, {"tier": "front"})
    template = {"metadata": {"labels": labels}, "spec": build_pod(draw)}
    return {"spec": {"selector": {"matchLabels": labels}, "template": template, **fields}}


def build_deployment(draw: Draw) -> Object:
    strategy = draw("strategy", None, None, {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 2}})
    return build_workload(draw, strategy=strategy, replicas=draw("replicas", None, 0, 2))


def build_daemon_set(draw: Draw) -> Object:
    return build_workload(draw, updateStrategy=draw("strategy", None, {"type": "OnDelete"}))


def build_stateful_set(draw: Draw) -> Object:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": draw("size", "1Mi", "2Mi")}}}
    return build_workload(
        draw,
        replicas=0,
        serviceName=draw("service", "a", "a", "b"),
        volumeClaimTemplates=draw("claims", None, [{"metadata": {"name": "disk"}, "spec": claim}]),
        updateStrategy=draw("strategy", None, {"type": "OnDelete"}, {"type": "RollingUpdate"}),
    )


def build_job(draw: Draw) -> Object:
    pod = build_pod(replace(draw, changes=draw.changes / 4), "Never")
    return {"spec": {"template": {"spec": pod}, "backoffLimit": draw("retries", None, 1)}}


def build_cron_job(draw: Draw) -> Object:
    return {"spec": {"schedule": "0 0 30 2 *", "jobTemplate": build_job(draw)}}


def build_service(draw: Draw) -> Object:
    """The two Services never request the same address or node port in one version."""
    kind = draw("type", "ClusterIP", "fixed", "headless", "NodePort", "NodePort", "LoadBalancer", "ExternalName")
    if kind == "ExternalName":
        return {"spec": {"type": kind, "externalName": "example.org"}}
    number = replace(draw, subject="")("numbers", {"front": 1, "back": 2}, {"front": 2, "back": 1})[draw.subject]
    pairs = draw("ports", [(80, None)], [(81, None)], [(53, "TCP"), (53, "UDP")], [(53, "UDP")], [(53, "TCP")])
    ports = [{"name": f"p{index}", "port": port, "protocol": protocol} for index, (port, protocol) in enumerate(pairs)]
    ports[0]["targetPort"] = draw("target", None, 8080)
    has_node_ports = kind in ("NodePort", "LoadBalancer")
    if has_node_ports and len(ports) == 1:
        ports[0]["nodePort"] = draw("node port", None, 30000 + number, 30000 + number)
    spec = {
        "type": kind if has_node_ports else None,
        "clusterIP": {"fixed": f"10.96.0.{20 + number}", "headless": "None"}.get(kind),
        "selector": draw("selector", {"app": "a"}, {"app": "a", "tier": "b"}, None),
        "ports": ports,
        "sessionAffinity": draw("affinity", None, "ClientIP"),
        "ipFamilyPolicy": draw("families", None, None, "PreferDualStack"),
        "externalTrafficPolicy": draw("traffic", None, "Local") if has_node_ports else None,
        "allocateLoadBalancerNodePorts": draw("allocate", None, False) if kind == "LoadBalancer" else None,
    }
    return {"spec": spec}


def build_config_map(draw: Draw) -> Object:
    return {"data": draw("data", None, {"a": "1"}, {"a": "2", "b": "1"}), "immutable": draw("immutable", None, True)}


def build_secret(draw: Draw) -> Object:
    keys = ["username", *draw("keys", [], ["password"], ["token"])]
    field, value = draw("field", ("data", "YQ=="), ("stringData", "a"), ("stringData", "b"))
    kind = draw("type", None, "Opaque", "kubernetes.io/basic-auth")
    return {field: dict.fromkeys(keys, value), "type": kind, "immutable": draw("immutable", None, None, True)}


def build_binding(draw: Draw) -> Object:
    subjects = [{"kind": "User", "name": name} for name in draw("users", "", "a", "ab")]
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": draw("role", "view", "edit")}
    return {"roleRef": role, "subjects": subjects or None}


def build_policy(draw: Draw) -> Object:
    egress = draw("egress", None, [{"ports": [{"port": 53}]}])
    return {"spec": {"podSelector": draw("pods", {}, {"matchLabels": {"app": "a"}}), "egress": egress}}


def build_storage_class(draw: Draw) -> Object:
    policy = draw("reclaim", None, "Retain")
    return {"provisioner": "example.org/a", "reclaimPolicy": policy, "allowVolumeExpansion": draw("grow", None, True)}


def build_claim(draw: Draw) -> Object:
    return {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}


def build_widget(draw: Draw) -> Object:
    return {"spec": {"color": draw("color", None, "red", "blue"), "parts": draw("parts", None, ["a"], ["b", "a"])}}


BUILDERS: dict[str, tuple[str, str, Callable[[Draw], Object]]] = {
    "web": ("apps/v1", "Deployment", build_deployment),
    "api": ("apps/v1", "Deployment", build_deployment),
    "agent": ("apps/v1", "DaemonSet", build_daemon_set),
    "db": ("apps/v1", "StatefulSet", build_stateful_set),
    "once": ("batch/v1", "Job", build_job),
    "never": ("batch/v1", "CronJob", build_cron_job),
    "front": ("v1", "Service", build_service),
    "back": ("v1", "Service", build_service),
    "settings": ("v1", "ConfigMap", build_config_map),
    "users": ("v1", "Secret", build_secret),
    "data": ("v1", "PersistentVolumeClaim", build_claim),
    "readers": (f"{RBAC}/v1", "RoleBinding", build_binding),
    "auditors": (f"{RBAC}/v1", "ClusterRoleBinding", build_binding),
    "walls": ("networking.k8s.io/v1", "NetworkPolicy", build_policy),
    "fast": ("storage.k8s.io/v1", "StorageClass", build_storage_class),
    "toy": ("example.org/v1", "Widget", build_widget),
}
"""The name of each object -> its API version, its kind, and the function that draws its content."""
NAMESPACES = ("shop", "store")


def _omit_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _omit_nulls(child) for key, child in value.items() if child is not None}
    return [_omit_nulls(item) for item in value] if isinstance(value, list) else value


def _draw_objects(draw: Draw) -> Iterator[tuple[str | None, Object]]:
    """Yields each object with its entry, or with None if the version lacks it."""
    for name, (version, kind, build) in BUILDERS.items():
        own = replace(draw, subject=name)
        metadata = {
            "name": name,
            "labels": own("labels", None, {"team": "a"}, {"team": "b", "cost": "1"}),
            "annotations": own("annotations", None, {"note": "a"}),
        }
        manifest = {"apiVersion": version, "kind": kind, "metadata": metadata, **build(own)}
        yield replace(own, changes=draw.changes / 2)("entry", *ENTRIES, *ENTRIES, None), _omit_nulls(manifest)


def write_version(seed: int, directory: Path, *, is_second: bool) -> list[Source]:
    """Writes the files of a version into a new directory, and returns its entries."""
    draw = Draw(seed, random.Random(seed).choice((0.2, 0.5, 0.8)) if is_second else 0)
    placed = list(_draw_objects(draw))
    directory.mkdir(parents=True)
    (directory / "definition.yaml").write_text(yaml.safe_dump(DEFINITION))
    sources = [Source(path=str(directory / "definition.yaml"))]
    for entry in draw("order", ENTRIES, ENTRIES[::-1]):
        own = Draw(seed, draw.changes / 3, entry)
        text = yaml.safe_dump_all(manifest for place, manifest in placed if place == entry)
        namespace = own("namespace", *NAMESPACES)
        if text and entry.startswith("file"):
            (directory / f"{entry}.yaml").write_text(text)
            sources.append(Source(path=str(directory / f"{entry}.yaml"), namespace=namespace, wait=False))
        elif text:
            (directory / entry / "templates").mkdir(parents=True)
            (directory / entry / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
            (directory / entry / "templates" / "all.yaml").write_text(text)
            release = own("release", entry, f"{entry}-renamed")
            sources.append(Source(chart=str(directory / entry), release=release, namespace=namespace, wait=False))
    return sources
