"""Extended resources whose devices come from DRA drivers: pods request `example.com/gpu: 2` and need no claim.

A DeviceClass names the resource (`extendedResourceName`). On a node without a device plugin for it, the scheduler creates
a claim for the pod:

    containers:                                                  claim web-extended-resources-x7k2p
    - resources: {limits: {cpu: 1, example.com/gpu: 2}}    ─►    container-0-request-1: 2 devices of the class

The pod's status maps the containers to the requests, for the kubelet. A normal init container uses the devices of the
containers that start after it, and requests only what these lack.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, controller_uid_of, status_of
from k8sfromscratch.api.pods.resources import amounts_of, is_device_resource
from k8sfromscratch.api.pods.spec import is_sidecar
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.registry import RESOURCE_CLAIMS
from k8sfromscratch.common.records import record

ANNOTATION = "resource.kubernetes.io/extended-resource-claim"
TEMPORARY_NAME = "<extended-resources>"
"""The name of a claim that is not created yet, for messages."""


@record
class ResourceUse:
    """An extended resource that a container requests."""

    container: str
    index: int
    """The container's place in the pod. Init containers come first."""
    request: str
    """The name of the request in the claim."""
    resource: str
    count: int
    is_temporary: bool
    """True for init containers that end before the others start."""


def read_uses(spec: Mapping[str, Any]) -> tuple[ResourceUse, ...]:
    """Returns the extended resources of all containers of a pod."""
    init = spec.get("initContainers") or ()
    uses = []
    for index, container in enumerate((*init, *(spec.get("containers") or ()))):
        requests = amounts_of(container, "requests")
        is_temporary = index < len(init) and not is_sidecar(container)
        for position, resource in enumerate(sorted(requests)):
            count = int(parse_quantity(str(requests[resource]))) if is_device_resource(resource) else 0
            if count:
                request = f"container-{index}-request-{position}"
                uses.append(ResourceUse(container["name"], index, request, resource, count, is_temporary))
    return tuple(uses)


def build_claim(pod: Mapping[str, str], uses: Sequence[ResourceUse], classes: Mapping[str, str]) -> Object:
    """Returns the claim for the resources in `classes`, which maps a resource to its DeviceClass.

    `pod` has the keys `namespace`, `name` and `uid`. The uid identifies the claim until it is created.
    """
    owner = {"apiVersion": "v1", "kind": "Pod", "name": pod["name"], "uid": pod["uid"], "controller": True}
    requests = [
        {
            "name": name,
            "exactly": {"deviceClassName": classes[resource], "allocationMode": "ExactCount", "count": count},
        }
        for resource in sorted(classes)
        for name, count in _plan_requests(resource, uses)[0].items()
    ]
    return {
        "apiVersion": RESOURCE_CLAIMS.api_version,
        "kind": RESOURCE_CLAIMS.kind,
        "metadata": {
            "namespace": pod["namespace"],
            "name": TEMPORARY_NAME,
            "generateName": f"{pod['name']}-extended-resources-",
            "annotations": {ANNOTATION: "true"},
            "ownerReferences": [owner],
            "uid": f"extended-resources-{pod['uid']}",
        },
        "spec": {"devices": {"requests": sorted(requests, key=lambda request: str(request["name"]))}},
    }


def build_mappings(uses: Sequence[ResourceUse], resources: Collection[str]) -> list[Object]:
    """Returns which requests of the claim contain the devices of which containers, for the pod's status."""
    return [
        {"containerName": container, "resourceName": resource, "requestName": request}
        for resource in sorted(resources)
        for container, request in _plan_requests(resource, uses)[1]
    ]


def _plan_requests(resource: str, uses: Iterable[ResourceUse]) -> tuple[dict[str, int], list[tuple[str, str]]]:
    """Returns the requests for one resource with their number of devices, and the requests of each container.

    Init containers that end share one request, which is as large as the largest of them needs it.
    """
    own = [use for use in uses if use.resource == resource]
    lasting = [use for use in own if not use.is_temporary]
    requests = {use.request: use.count for use in lasting}
    pairs = [(use.container, use.request) for use in lasting]
    lacking: dict[ResourceUse, int] = {}
    for use in own:
        if use.is_temporary:
            missing = use.count
            for later in lasting:
                if later.index > use.index and missing > 0:
                    pairs.append((use.container, later.request))
                    missing -= later.count
            if missing > 0:
                lacking[use] = missing
    if lacking:
        largest = max(lacking, key=lacking.__getitem__)
        requests[largest.request] = lacking[largest]
        pairs += [(use.container, largest.request) for use in lacking]
    return requests, pairs


def find_pod(claim: Object) -> str:
    """Returns the uid of the pod for whose extended resources the claim was created. Empty for all other claims."""
    is_extended_claim = annotations_of(claim).get(ANNOTATION) == "true"
    return controller_uid_of(claim) if is_extended_claim else ""


def find_extended_claim(pod: Mapping[str, Any]) -> str:
    """Returns the name of the claim that the scheduler created for the pod, or an empty string."""
    status = status_of(pod).get("extendedResourceClaimStatus") or {}
    return str(status.get("resourceClaimName") or "")
