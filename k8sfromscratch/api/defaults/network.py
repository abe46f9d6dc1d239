"""Sets the defaults of services, endpoints, ingress classes and network policies.

The allocators of the apiserver set cluster IPs and IP families.
"""

from k8sfromscratch.api.defaults.fill import get_or_create, iterate_objects, set_if_absent, set_if_empty
from k8sfromscratch.api.objects import Object, spec_of, status_of

SESSION_TIMEOUT_S = 3 * 3600


def set_service_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_empty(spec, sessionAffinity="None", type="ClusterIP")
    if spec["sessionAffinity"] == "None":
        spec.pop("sessionAffinityConfig", None)
    elif spec["sessionAffinity"] == "ClientIP":
        set_if_absent(
            get_or_create(get_or_create(spec, "sessionAffinityConfig"), "clientIP"), timeoutSeconds=SESSION_TIMEOUT_S
        )
    for port in iterate_objects(spec, "ports"):
        set_if_empty(port, protocol="TCP", targetPort=port.get("port", 0))
    is_external = spec["type"] in ("NodePort", "LoadBalancer") or (
        spec["type"] == "ClusterIP" and spec.get("externalIPs")
    )
    if is_external:
        set_if_empty(spec, externalTrafficPolicy="Cluster")
    if spec["type"] in ("ClusterIP", "NodePort", "LoadBalancer"):
        set_if_absent(spec, internalTrafficPolicy="Cluster")
    elif spec["type"] == "ExternalName":
        spec.pop("internalTrafficPolicy", None)
    if spec["type"] == "LoadBalancer":
        set_if_absent(spec, allocateLoadBalancerNodePorts=True)
        for entry in iterate_objects(status_of(obj).get("loadBalancer") or {}, "ingress"):
            if entry.get("ip"):
                set_if_absent(entry, ipMode="VIP")


def set_endpoints_defaults(obj: Object) -> None:
    for subset in iterate_objects(obj, "subsets"):
        for port in iterate_objects(subset, "ports"):
            set_if_empty(port, protocol="TCP")


def set_endpoint_slice_defaults(obj: Object) -> None:
    for port in iterate_objects(obj, "ports"):
        set_if_absent(port, name="", protocol="TCP")


def set_ingress_class_defaults(obj: Object) -> None:
    parameters = spec_of(obj).get("parameters")
    if parameters:
        set_if_absent(parameters, scope="Cluster")


def set_network_policy_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    for rule in iterate_objects(spec, "ingress", "egress"):
        for port in iterate_objects(rule, "ports"):
            set_if_absent(port, protocol="TCP")
    set_if_empty(spec, policyTypes=["Ingress", "Egress"] if spec.get("egress") else ["Ingress"])
