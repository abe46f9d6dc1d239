"""Builds the objects of an agent. All except the Job have the agent's name, and disappear with the Job.

    Job ─┬─ Pod                     runs the agent; the Job is deleted when the agent ends
         ├─ ConfigMap               the agent's program and settings
         ├─ Service                 only for an intercept, like the rest: selects the real pods for the agent
         ├─ ServiceAccount, Role and RoleBinding    let the agent restore the Service's selector
         └─ NetworkPolicies         admit the same clients to the agent as to the pods, and the agent to the pods

The name of an intercept's Job follows from the Service, so that all developers share one agent. The pod meets the Pod
Security level `restricted`.
"""

import json
from base64 import b64encode
from collections.abc import Iterator, Sequence
from hashlib import sha256
from itertools import count

from k8sfromscratch.api import registry
from k8sfromscratch.api.objects import Object, annotations_of, key_of, labels_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.core.network.intercept.diversion import find_own_selector
from k8sfromscratch.core.network.intercept.egress import find_lost_rules
from k8sfromscratch.core.network.intercept.target import Target, TargetError, find_named_ports

AGENT_LABEL = "k8sfromscratch.io/agent"
_DIGEST_ANNOTATION = "k8sfromscratch.io/intercepted-ports"
_DIRECTORY = "/agent"
_FIRST_TUNNEL_PORT = 9900
_NOBODY = 65534


def name_job(service: str) -> str:
    """Returns the name of the Job that intercepts a Service. It has at most 63 characters."""
    name = f"kfs-intercept-{service}"
    return name if len(name) <= 63 else f"{name[:54]}-{sha256(service.encode()).hexdigest()[:8]}"


def name_agent(job: Object) -> str:
    """Returns the name of the Job's agent, or an empty string for another kind of Job."""
    return labels_of(job).get(AGENT_LABEL, "")


def is_current(job: Object, target: Target) -> bool:
    """Returns whether the Job was built for the Service's present selector and ports."""
    return annotations_of(job).get(_DIGEST_ANNOTATION) == _digest(target)


def choose_tunnel_port(target: Target | None) -> int:
    return next(port for port in count(_FIRST_TUNNEL_PORT) if not target or port not in target.pod_ports.values())


def build_job(agent: str, image: str, python: str, target: Target | None) -> Object:
    """Returns a suspended Job, whose pod needs the other objects. Without a target, the agent intercepts nothing."""
    container: Object = {
        "name": "agent",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": [python, f"{_DIRECTORY}/agent.zip", f"{_DIRECTORY}/settings.json"],
        "volumeMounts": [{"name": "agent", "mountPath": _DIRECTORY}],
        "resources": {"requests": {"cpu": "100m", "memory": "32Mi"}, "limits": {"cpu": "1", "memory": "256Mi"}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
        },
    }
    security: Object = {"runAsNonRoot": True, "runAsUser": _NOBODY, "seccompProfile": {"type": "RuntimeDefault"}}
    pod: Object = {
        "containers": [container],
        "volumes": [{"name": "agent", "configMap": {"name": agent}}],
        "restartPolicy": "OnFailure",
        "securityContext": security,
        "enableServiceLinks": False,
        "automountServiceAccountToken": target is not None,
    }
    metadata: Object = {"name": agent, "labels": {AGENT_LABEL: agent}}
    labels = {AGENT_LABEL: agent}
    if target is not None:
        metadata["name"] = name_job(target.service["metadata"]["name"])
        metadata["annotations"] = {_DIGEST_ANNOTATION: _digest(target)}
        metadata["ownerReferences"] = [_refer(registry.SERVICES, target.service)]
        labels |= dict.fromkeys(find_own_selector(target.service), agent)
        pod["serviceAccountName"] = agent
        named = find_named_ports(target.pod).items()
        container["ports"] = [{"name": n, "containerPort": p} for n, p in named if p in target.pod_ports.values()]
        if min(target.pod_ports.values()) < 1024:
            security["sysctls"] = [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]
    spec = {
        "suspend": True,
        # A diverted Service needs a pod, however often one is evicted.
        "backoffLimit": 2**31 - 1,
        "ttlSecondsAfterFinished": 0,
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def build_program(job: Object, program: bytes, target: Target | None, pods_address: str) -> Object:
    """Returns the ConfigMap. `program` is a zip file, and `pods_address` the cluster IP of `build_pods_service`."""
    settings = {
        "name": name_agent(job),
        "namespace": job["metadata"]["namespace"],
        "tunnel_port": choose_tunnel_port(target),
        "service": target.service["metadata"]["name"] if target else "",
        "pods_address": pods_address,
        "ports": [[pod_port, port] for port, pod_port in target.pod_ports.items()] if target else [],
    }
    contents = {
        "data": {"settings.json": json.dumps(settings)},
        "binaryData": {"agent.zip": b64encode(program).decode()},
    }
    return _own(registry.CONFIG_MAPS, job, contents)


def build_pods_service(job: Object, target: Target) -> Object:
    """Returns the Service through which the agent reaches the real pods, also the new ones of a rolling update."""
    return _own(registry.SERVICES, job, {"spec": _build_pods_spec(target)})


def build_account(job: Object) -> Object:
    return _own(registry.SERVICE_ACCOUNTS, job, {})


def build_permissions(job: Object, target: Target) -> list[tuple[Resource, Object]]:
    service, agent = target.service["metadata"]["name"], name_agent(job)
    rule = {"apiGroups": [""], "resources": ["services"], "resourceNames": [service], "verbs": ["get", "patch"]}
    binding = {
        "roleRef": {"apiGroup": registry.ROLES.group, "kind": "Role", "name": agent},
        "subjects": [{"kind": "ServiceAccount", "name": agent, "namespace": job["metadata"]["namespace"]}],
    }
    contents = ((registry.ROLES, {"rules": [rule]}), (registry.ROLE_BINDINGS, binding))
    return [(resource, _own(resource, job, fields)) for resource, fields in contents]


def build_policies(job: Object, target: Target, policies: Sequence[Object]) -> Iterator[Object]:
    """Yields NetworkPolicies if one of `policies` restricts the clients of the Service's pods."""
    isolating = [
        policy["spec"]
        for policy in policies
        if policy["metadata"]["namespace"] == job["metadata"]["namespace"]
        and "Ingress" in policy["spec"]["policyTypes"]
        and matches(policy["spec"].get("podSelector", {}), labels_of(target.pod))
        and not name_agent(policy)
    ]
    if not isolating:
        return
    agent = {"matchLabels": {AGENT_LABEL: name_agent(job)}}
    # This selects only pods that are isolated already.
    pods = isolating[0].get("podSelector", {})
    pods = pods | {"matchLabels": pods.get("matchLabels", {}) | find_own_selector(target.service)}
    ports = [{"port": port["targetPort"]} for port in target.service["spec"]["ports"]]
    for suffix, selector, rules in (
        ("", agent, [rule for spec in isolating for rule in spec.get("ingress") or ()]),
        ("-pods", pods, [{"from": [{"podSelector": agent}], "ports": ports}]),
    ):
        spec = {"podSelector": selector, "policyTypes": ["Ingress"], "ingress": rules}
        yield _own(registry.NETWORK_POLICIES, job, {"spec": spec}, suffix)


def build_egress_policies(
    job: Object, target: Target, namespace: Object, policies: Sequence[Object]
) -> tuple[list[Object], list[str]]:
    """Returns NetworkPolicies that let the clients of the pods connect to the agent, and warnings. Raises TargetError."""
    to_agent, built, warnings = [{"podSelector": {"matchLabels": {AGENT_LABEL: name_agent(job)}}}], [], []
    labels = labels_of(job["spec"]["template"])
    advice = f"in its egress rule for the Service's pods, also allow pods that have the label {AGENT_LABEL}"
    for policy in policies:
        if not (rules := find_lost_rules(policy, namespace, target.pod, labels, target.addresses)):
            continue
        if policy["metadata"]["namespace"] != job["metadata"]["namespace"]:
            name = f"the NetworkPolicy {key_of(policy)}"
            if any(rule in rules for rule in find_lost_rules(policy, namespace, target.pod, labels)):
                raise TargetError(f"{name} would cut off its clients; {advice}")
            warnings.append(f"{name} cuts off its clients if its ipBlock lacks the agent's address; {advice}")
            continue
        egress = [rule | {"to": to_agent} for rule in rules]
        spec = {"podSelector": policy["spec"].get("podSelector", {}), "policyTypes": ["Egress"], "egress": egress}
        built.append(_own(registry.NETWORK_POLICIES, job, {"spec": spec}, f"-{policy['metadata']['uid']}"))
    return built, warnings


def _build_pods_spec(target: Target) -> Object:
    spec = target.service["spec"]
    ports = [{key: port[key] for key in ("name", "port", "targetPort") if key in port} for port in spec["ports"]]
    kept = {key: spec[key] for key in ("publishNotReadyAddresses", "sessionAffinity") if key in spec}
    return {"selector": find_own_selector(target.service), "ports": ports, **kept}


def _digest(target: Target) -> str:
    return sha256(json.dumps(_build_pods_spec(target), sort_keys=True).encode()).hexdigest()[:16]


def _own(resource: Resource, job: Object, fields: Object, suffix: str = "") -> Object:
    agent = name_agent(job)
    metadata = {"name": agent + suffix, "labels": {AGENT_LABEL: agent}, "ownerReferences": [_refer(registry.JOBS, job)]}
    return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, **fields}


def _refer(resource: Resource, owner: Object) -> Object:
    """Returns an owner reference without `blockOwnerDeletion`, which would need a permission that `edit` lacks."""
    metadata = owner["metadata"]
    return {"apiVersion": resource.api_version, "kind": resource.kind, "name": metadata["name"], "uid": metadata["uid"]}
