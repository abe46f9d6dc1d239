"""Evaluates the CEL selectors of DeviceClasses and claims for a device.

    device.driver == "gpu.example.com"
    device.attributes["gpu.example.com"].model == "A100"
    device.capacity["gpu.example.com"].memory.isGreaterThan(quantity("10Gi"))
    device.attributes["gpu.example.com"].driverVersion.isGreaterThan(semver("1.0.0"))

Names of attributes without a domain belong to the domain of the driver. An unknown domain is an empty map.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.bounded_cache import cached
from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.dra.pools import Device

if TYPE_CHECKING:
    from k8sfromscratch.core.cel import CelType, Program

COST_MAX = 1_000_000
"""Upstream's limit for one evaluation (CELSelectorExpressionMaxCost)."""
CACHED_MAX = 32
"""Maximum number of expressions whose results are cached for each device."""


class SelectorError(ValueError):
    """An expression is invalid, or its evaluation for a device failed."""


class _Domains(dict[str, dict[str, Any]]):
    """Attributes or capacities by domain. Contains an empty map for each unknown domain."""

    def __contains__(self, key: object) -> bool:
        return True

    def __missing__(self, key: str) -> dict[str, Any]:
        return {}


def is_match(device: Device, selectors: Iterable[Object]) -> bool:
    """Returns whether all selectors match the device. Raises SelectorError, with the number of the selector."""
    for number, selector in enumerate(selectors):
        expression = selector["cel"]["expression"]
        known = device.matches.get(expression)
        if known is None:
            try:
                known = _evaluate(device, expression)
            except SelectorError as error:
                raise SelectorError(f"selector #{number}{error}") from error
            if len(device.matches) >= CACHED_MAX:
                device.matches.clear()
            device.matches[expression] = known
        if not known:
            return False
    return True


def check_expression(expression: str) -> None:
    """Raises ValueError if the expression is invalid."""
    compile_selector(expression)


@cached()
def compile_selector(expression: str) -> "Program":
    from k8sfromscratch.core.cel import BOOL, compile_expression

    return compile_expression(expression, {"device": _build_device_type()}, result=BOOL)


@cache
def _build_device_type() -> "CelType":
    from k8sfromscratch.core.cel import BOOL, DYN, STRING, map_of, object_of, opaque

    return object_of(
        "kubernetes.DRADevice",
        {
            "driver": STRING,
            "allowMultipleAllocations": BOOL,
            "attributes": map_of(STRING, map_of(STRING, DYN)),
            "capacity": map_of(STRING, map_of(STRING, opaque("kubernetes.Quantity"))),
        },
    )


def _evaluate(device: Device, expression: str) -> bool:
    from k8sfromscratch.core.cel import CelError, CelEvaluationError

    try:
        program = compile_selector(expression)
    except CelError as error:
        raise SelectorError(f": CEL compile error: {error}") from error
    place = f" on device {'/'.join(device.id)}: CEL runtime error: "
    try:
        result = program.evaluate({"device": _build_values(device)}, cost_limit=COST_MAX)
    except CelEvaluationError as error:
        raise SelectorError(f"{place}{error}") from error
    if not isinstance(result, bool):
        raise SelectorError(f"{place}CEL result of type {type(result).__name__} could not be converted to bool")
    return result


def _build_values(device: Device) -> Object:
    """Returns the value of the variable `device`."""
    from k8sfromscratch.core.cel.library.kubernetes import parse_quantity_value

    driver, spec = device.id[0], device.spec
    return {
        "driver": driver,
        "allowMultipleAllocations": device.is_shareable,
        "attributes": _group_by_domain(
            driver, {name: _read_attribute(value) for name, value in (spec.get("attributes") or {}).items()}
        ),
        "capacity": _group_by_domain(
            driver,
            {name: parse_quantity_value(str(value["value"])) for name, value in (spec.get("capacity") or {}).items()},
        ),
    }


def _read_attribute(attribute: Object) -> Any:
    from k8sfromscratch.core.cel.library.kubernetes import parse_semver_value

    kind, value = next(iter(attribute.items()))
    return parse_semver_value(value) if kind == "version" else value


def _group_by_domain(driver: str, values: Mapping[str, Any]) -> _Domains:
    domains = _Domains()
    for name, value in values.items():
        domain, slash, identifier = name.rpartition("/")
        domains.setdefault(domain if slash else driver, {})[identifier] = value
    return domains
