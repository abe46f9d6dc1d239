"""Builds `status.allocation` of a claim from the selected devices.

results         one entry for each device
config          the configurations of the device classes, then those of the claim, for the driver
nodeSelector    the nodes that can use all devices; missing if all nodes can
"""

from collections.abc import Callable, Iterable, Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import format_quantity
from k8sfromscratch.components.scheduler.decisions.dra.allocator import Pick
from k8sfromscratch.components.scheduler.decisions.dra.requests import Option


def build_allocation(claim: Object, picks: Sequence[Pick], node: str, create_id: Callable[[], str]) -> Object:
    """Returns the allocation. `create_id` returns a new uid, which identifies a share of a device."""
    options = list({pick.option.name: pick.option for pick in picks}.values())
    devices: Object = {"results": [_build_result(pick, create_id) for pick in picks]}
    if config := [*_build_class_config(options), *_build_claim_config(claim, options)]:
        devices["config"] = config
    allocation: Object = {"devices": devices}
    if selector := _build_node_selector(picks, node):
        allocation["nodeSelector"] = selector
    return allocation


def _build_result(pick: Pick, create_id: Callable[[], str]) -> Object:
    driver, pool, device = pick.device.id
    result: Object = {"request": pick.option.name, "driver": driver, "pool": pool, "device": device}
    if pick.option.has_admin_access:
        result["adminAccess"] = True
    for field in ("bindingConditions", "bindingFailureConditions"):
        if pick.device.spec.get(field):
            result[field] = pick.device.spec[field]
    if pick.option.tolerations:
        result["tolerations"] = list(pick.option.tolerations)
    if pick.consumed is not None:
        result["shareID"] = create_id()
        if pick.consumed:
            result["consumedCapacity"] = {name: format_quantity(amount) for name, amount in pick.consumed.items()}
    return result


def _build_class_config(options: Sequence[Option]) -> Iterable[Object]:
    """Yields the configurations of each class once, with the requests that use this class."""
    classes = {option.device_class["metadata"]["name"]: option.device_class for option in options}
    for name, device_class in classes.items():
        users = [option.name for option in options if option.device_class["metadata"]["name"] == name]
        scope = {} if len(users) == len(options) else {"requests": users}
        for config in device_class["spec"].get("config") or ():
            yield {"source": "FromClass", **scope, **config}


def _build_claim_config(claim: Object, options: Sequence[Option]) -> Iterable[Object]:
    """Yields the configurations of the claim, without those for options that were not selected."""
    for config in claim["spec"]["devices"].get("config") or ():
        names = config.get("requests")
        users = [option for option in options if option.is_named_in(names)]
        if not users:
            continue
        applied = {key: value for key, value in config.items() if key != "requests"}
        scope = {"requests": names} if names and len(users) < len(options) else {}
        yield {"source": "FromClaim", **scope, **applied}


def _build_node_selector(picks: Sequence[Pick], node: str) -> Object | None:
    """Returns a selector with one term that contains the requirements of all devices, or None."""
    fields: list[Object] = []
    expressions: list[Object] = []
    for pick in picks:
        placement = pick.device.placement
        if placement.get("nodeName") or pick.device.spec.get("bindsToNode"):
            own = {"key": "metadata.name", "operator": "In", "values": [node]}
            return {"nodeSelectorTerms": [{"matchFields": [own]}]}
        for term in (placement.get("nodeSelector") or {}).get("nodeSelectorTerms") or ():
            fields += [field for field in term.get("matchFields") or () if field not in fields]
            expressions += [item for item in term.get("matchExpressions") or () if item not in expressions]
    term = {
        **({"matchFields": fields} if fields else {}),
        **({"matchExpressions": expressions} if expressions else {}),
    }
    return {"nodeSelectorTerms": [term]} if term else None
