"""Builds the objects of `pod_test`.

All pods meet the Pod Security Standard `restricted`, and policies that demand limits. They use the ServiceAccount
`default` with its token, and an image that each node has.
"""

from collections.abc import Sequence
from importlib.resources import files

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.machine_tool.check_pods.pod_program import DATA, PORT

NAME = "kfs-check"
LABEL = "k8sfromscratch.io/check"
ORDINARY = "ordinary"
WRITER = "writer"
PROBE = "probe"
"""The values of LABEL on the pods."""
PROGRAM = [layout.PYTHON, "-I", "-S", "-c", "import os; exec(os.environ['PROGRAM'])"]
NO_REQUESTS = {"cpu": "0", "memory": "0"}
SMALL_REQUESTS = {"cpu": "100m", "memory": "32Mi"}
"""A cluster without room for these has no room for an application."""
NOBODY = 65534


def _build_pod(role: str, image: str, command: str, requests: Object) -> Object:
    container = {
        "name": "check",
        "image": image,
        "imagePullPolicy": "Never",
        "command": [*PROGRAM, command],
        "env": [{"name": "PROGRAM", "value": files(__package__).joinpath("pod_program.py").read_text()}],
        "resources": {"requests": requests, "limits": {"cpu": "1", "memory": "128Mi"}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }
    spec = {
        "containers": [container],
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "terminationGracePeriodSeconds": 1,
    }
    return {"metadata": {"labels": {LABEL: role}}, "spec": spec}


def _build_affinity(nodes: Sequence[str]) -> Object:
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]} for node in nodes]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}


def build_probe(node: str, image: str, life_s: int) -> Object:
    """Returns the pod that tests one node. It needs no scheduler, and also runs on a tainted or a full node."""
    pod = _build_pod(PROBE, image, "serve", NO_REQUESTS)
    pod["metadata"]["name"] = f"on-{node}"
    pod["spec"] |= {
        "nodeName": node,
        "tolerations": [{"operator": "Exists"}],
        "dnsConfig": {"options": [{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "1"}]},
        "restartPolicy": "Never",
        "activeDeadlineSeconds": life_s,
    }
    return pod


def build_deployment(nodes: Sequence[str], image: str, requests: Object) -> Object:
    """Returns an application without tolerations. It avoids the nodes that are not in `nodes`, whose failures are known."""
    template = _build_pod(ORDINARY, image, "serve", requests)
    template["spec"]["affinity"] = _build_affinity(nodes)
    spec = {"replicas": 1, "selector": {"matchLabels": {LABEL: ORDINARY}}, "template": template}
    return {"metadata": {"name": NAME}, "spec": spec}


def build_plain_pod(image: str) -> Object:
    """Returns a pod for a dry run in a namespace of the user. Its limits fit into a small quota."""
    pod = _build_pod(ORDINARY, image, "serve", SMALL_REQUESTS)
    pod["spec"]["containers"][0]["resources"]["limits"] = SMALL_REQUESTS
    return pod | {"metadata": {"generateName": f"{NAME}-"}}


def build_writer(nodes: Sequence[str], image: str, life_s: int) -> Object:
    """Returns the pod that writes a file to the volume of the claim, and ends."""
    pod = _build_pod(WRITER, image, "write", NO_REQUESTS)
    pod["metadata"]["name"] = WRITER
    pod["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": DATA}]
    pod["spec"]["securityContext"]["fsGroup"] = NOBODY
    pod["spec"] |= {
        "affinity": _build_affinity(nodes),
        "tolerations": [{"operator": "Exists"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": NAME}}],
        "restartPolicy": "Never",
        "activeDeadlineSeconds": life_s,
    }
    return pod


def build_claim() -> Object:
    """Returns a claim without a class, which gets the default one."""
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    return {"metadata": {"name": NAME}, "spec": spec}


def build_service() -> Object:
    """Returns the Service through which each probe reaches itself."""
    spec = {"selector": {LABEL: PROBE}, "ports": [{"port": PORT}], "internalTrafficPolicy": "Local"}
    return {"metadata": {"name": NAME}, "spec": spec}


def build_ingress(host: str) -> Object:
    backend = {"service": {"name": NAME, "port": {"number": PORT}}}
    rule = {"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
    return {"metadata": {"name": NAME}, "spec": {"ingressClassName": "nginx", "rules": [rule]}}
