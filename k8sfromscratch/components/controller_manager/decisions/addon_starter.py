"""Decides when a waiting add-on starts (`core.on_demand`): as soon as its pods would have work."""

from collections.abc import Sequence

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, key_of, spec_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.ingress.classes import CONTROLLER_CLASS, select_ingresses
from k8sfromscratch.core.network.ingress.references import CONTROLLER, DEFAULT_CLASS
from k8sfromscratch.core.on_demand import build_start
from k8sfromscratch.core.plan import NOTHING, Emit, Patch, Plan


def needs_provisioner(provisioner: str, claim_or_volume: Object) -> bool:
    """The binder names the provisioner in a claim when that may create the volume."""
    annotations = annotations_of(claim_or_volume)
    keys = (*volume_fields.PROVISIONERS, volume_fields.PROVISIONED_BY)
    return any(annotations.get(key) == provisioner for key in keys)


def find_ingress_demand(ingresses: Sequence[Object], classes: Sequence[Object]) -> str:
    """Returns what needs the ingress controller, such as `Ingress shop/web`, or an empty string."""
    return describe_first(select_ingresses(ingresses, classes, CONTROLLER_CLASS))


def find_gateway_demand(gateways: Sequence[Object], classes: Sequence[Object]) -> str:
    """The same for the Gateway API. The controller also accepts classes, and creates the default one."""
    own = {objects.name(each): each for each in classes if spec_of(each).get("controllerName") == CONTROLLER}
    if not own and DEFAULT_CLASS not in map(objects.name, classes):
        return f"The missing GatewayClass {DEFAULT_CLASS}"
    served = [each for each in gateways if spec_of(each).get("gatewayClassName") in own]
    return describe_first([*served, *(each for each in own.values() if not is_condition_true(each, "Accepted"))])


def describe_first(found: Sequence[Object]) -> str:
    return f"{found[0]['kind']} {key_of(found[0])}" if found else ""


def plan(resource: Resource, workload: Object, demand: str) -> Plan:
    """Starts the waiting workload if there is a demand."""
    if not demand:
        return NOTHING
    patch = build_start(workload)
    patch["metadata"]["resourceVersion"] = workload["metadata"]["resourceVersion"]
    done = Emit(workload, "Normal", "StartedOnDemand", f"{demand} needs this add-on")
    return Plan((Patch(resource, objects.namespace(workload), objects.name(workload), patch, done=done),))
