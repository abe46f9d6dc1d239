"""Sets the defaults of pods and pod templates.

Templates (of Deployments, Jobs and others) get only the defaults of the pod's spec. The other defaults are set when a
controller creates the pod.
"""

from k8sfromscratch.api.defaults import volumes
from k8sfromscratch.api.defaults.fill import get_or_create, iterate_objects, set_if_absent, set_if_empty
from k8sfromscratch.api.defaults.images import choose_pull_policy
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.resources import sum_container_requests
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.quantity import Form, canonicalize_quantity, format_quantity, parse_quantity
from k8sfromscratch.api.schema.known_specs import KnownSpecs, encode_spec
from k8sfromscratch.common.bounded_cache import cached

GRACE_PERIOD_S = 30


_KNOWN = KnownSpecs()


def set_pod_defaults(obj: Object) -> None:
    """Sets the defaults of a pod. Replaces `obj["spec"]` if an equal spec was completed before."""
    key = encode_spec(obj)
    spec = _KNOWN.find(key)
    if spec is None:
        _complete_spec(get_or_create(obj, "spec"))
        _KNOWN.store(key, obj["spec"])
    else:
        obj["spec"] = spec
    _complete_pod_addresses(status_of(obj))


def _complete_spec(spec: Object) -> None:
    set_pod_spec_defaults(spec)
    if spec["terminationGracePeriodSeconds"] < 0:
        spec["terminationGracePeriodSeconds"] = 1
    for container in iterate_objects(spec, "initContainers", "containers"):
        _copy_limits_to_requests(container.get("resources") or {})
        if spec.get("hostNetwork"):
            for port in iterate_objects(container, "ports"):
                set_if_empty(port, hostPort=port.get("containerPort", 0))
    if spec.get("resources"):
        _set_pod_requests(spec)
    set_if_absent(spec, enableServiceLinks=True)


def _complete_pod_addresses(status: Object) -> None:
    """Sets `podIP` and `podIPs` from each other. If they differ, `podIP` has priority: old clients set only it."""
    addresses, first = status.get("podIPs") or [], status.get("podIP")
    if first and (not addresses or addresses[0].get("ip") != first):
        status["podIPs"] = [{"ip": first}]
    elif addresses and not first:
        status["podIP"] = addresses[0].get("ip")


def set_pod_template_defaults(owner: Object) -> None:
    """Sets the defaults of `owner.template`."""
    set_pod_spec_defaults(get_or_create(get_or_create(owner, "template"), "spec"))


def set_pod_spec_defaults(spec: Object) -> None:
    set_if_empty(spec, dnsPolicy="ClusterFirst", restartPolicy="Always", schedulerName="default-scheduler")
    set_if_absent(spec, securityContext={}, terminationGracePeriodSeconds=GRACE_PERIOD_S)
    for container in iterate_objects(spec, *CONTAINER_FIELDS):
        set_container_defaults(container)
    for volume in iterate_objects(spec, "volumes"):
        volumes.set_volume_defaults(volume)
    _round_resources(spec.get("resources") or {})
    if "overhead" in spec:
        _round_amounts(spec["overhead"])
    copy_service_account_name(spec)


def copy_service_account_name(spec: Object) -> None:
    """Copies the name of the service account to both fields.

    `serviceAccount` is the old name of `serviceAccountName`.
    """
    name = spec.get("serviceAccountName") or spec.get("serviceAccount")
    if name:
        spec["serviceAccountName"] = spec["serviceAccount"] = name


def set_container_defaults(container: Object) -> None:
    set_if_empty(
        container,
        imagePullPolicy=choose_pull_policy(container.get("image") or ""),
        terminationMessagePath="/dev/termination-log",
        terminationMessagePolicy="File",
    )
    _round_resources(get_or_create(container, "resources"))
    for port in iterate_objects(container, "ports"):
        set_if_empty(port, protocol="TCP")
    for variable in iterate_objects(container, "env"):
        source = variable.get("valueFrom") or {}
        if "fieldRef" in source:
            set_if_empty(source["fieldRef"], apiVersion="v1")
        if "resourceFieldRef" in source:
            set_if_absent(source["resourceFieldRef"], divisor="0")
        if "fileKeyRef" in source:
            set_if_absent(source["fileKeyRef"], optional=False)
    for name in ("livenessProbe", "readinessProbe", "startupProbe"):
        if name in container:
            _set_probe_defaults(container[name])
    for handler in (container.get("lifecycle") or {}).values():
        if isinstance(handler, dict):
            _set_http_get_defaults(handler)


def _set_probe_defaults(probe: Object) -> None:
    set_if_empty(probe, timeoutSeconds=1, periodSeconds=10, successThreshold=1, failureThreshold=3)
    _set_http_get_defaults(probe)
    if "grpc" in probe:
        set_if_absent(probe["grpc"], service="")


def _set_http_get_defaults(handler: Object) -> None:
    if "httpGet" in handler:
        set_if_empty(handler["httpGet"], path="/", scheme="HTTP")


def _round_resources(resources: Object) -> None:
    for key in ("limits", "requests"):
        if key in resources:
            _round_amounts(resources[key])


def _round_amounts(amounts: Object) -> None:
    for name, amount in amounts.items():
        rounded = _round_amount(str(amount))
        if rounded is not None:
            amounts[name] = rounded


@cached()
def _round_amount(amount: str) -> str | None:
    """Rounds an amount to thousandths, away from zero. Returns None if the amount does not change."""
    exact = parse_quantity(amount)
    rest = (exact * 1000) % 1
    if not rest:
        return None
    return format_quantity((exact * 1000 - rest + (1 if rest > 0 else -1)) / 1000)


def _copy_limits_to_requests(resources: Object) -> None:
    for name, limit in (resources.get("limits") or {}).items():
        get_or_create(resources, "requests").setdefault(name, limit)


_POD_LEVEL = ("cpu", "memory")


def _set_pod_requests(spec: Object) -> None:
    """Sets the requests of the whole pod (KEP-2837).

    They are the sum of the containers' requests, or the limits of the pod if the containers have no requests.
    """
    resources = spec["resources"]
    limits = resources.get("limits") or {}
    if not limits and not resources.get("requests"):
        return
    for name in (*_POD_LEVEL, *(key for key in limits if key.startswith("hugepages-"))):
        if name in (resources.get("requests") or {}):
            continue
        total = sum_container_requests(spec, name)
        if total is not None:
            form: Form = "BinarySI" if name != "cpu" else "DecimalSI"
            get_or_create(resources, "requests")[name] = canonicalize_quantity(format_quantity(total, form))
        elif name in limits:
            get_or_create(resources, "requests")[name] = limits[name]
