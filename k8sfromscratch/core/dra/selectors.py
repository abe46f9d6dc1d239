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

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.dra.effort import EVALUATION, Effort, Paused
from k8sfromscratch.core.dra.pools import Device

if TYPE_CHECKING:
    from k8sfromscratch.core.cel import CelType, Program

COST_MAX = 1_000_000
"""Upstream's limit for one evaluation (CELSelectorExpressionMaxCost)."""
CACHED_MAX = 32
"""Maximum number of expressions whose results are cached for each device."""


class SelectorError(ValueError):
    """An expression is invalid, or its evaluation for a device failed."""


class CostlySelector(Paused):
    """One evaluation needs more than a slice. The caller passes the result of `evaluate` to `remember`."""

    def __init__(self, device: Device, expression: str) -> None:
        super().__init__(expression)
        self._device, self._expression, self._program = device, expression, compile_selector(expression)

    def evaluate(self) -> tuple[bool | str, int]:
        """Returns the result and its cost. Changes nothing, so that it can run in a thread."""
        return _run(self._program, self._device, COST_MAX)

    def remember(self, result: bool | str) -> None:
        _remember(self._device, self._expression, result)


class _Domains(dict[str, dict[str, Any]]):
    """Attributes or capacities by domain. Contains an empty map for each unknown domain."""

    def __contains__(self, key: object) -> bool:
        return True

    def __missing__(self, key: str) -> dict[str, Any]:
        return {}


def is_match(device: Device, selectors: Iterable[Object], effort: Effort) -> bool:
    """Returns whether all selectors match the device. Raises SelectorError with the number of the selector, or Paused."""
    for number, selector in enumerate(selectors):
        expression = selector["cel"]["expression"]
        known = device.matches.get(expression)
        if known is None:
            known = _evaluate(device, expression, effort)
            _remember(device, expression, known)
        if isinstance(known, str):
            raise SelectorError(f"selector #{number}{known}")
        if not known:
            return False
    return True


def _remember(device: Device, expression: str, result: bool | str) -> None:
    if len(device.matches) >= CACHED_MAX:
        device.matches.clear()
    device.matches[expression] = result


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


def _evaluate(device: Device, expression: str, effort: Effort) -> bool | str:
    """Returns whether the device matches, or the text of an error. Raises Paused."""
    from k8sfromscratch.core.cel import CelError

    effort.check()
    try:
        program = compile_selector(expression)
    except CelError as error:
        return f": CEL compile error: {error}"
    limit = int(min(effort.limit, COST_MAX))
    result, cost = _run(program, device, limit)
    effort.spent += cost + EVALUATION
    if limit < cost <= COST_MAX:
        raise CostlySelector(device, expression)
    return result


def _run(program: "Program", device: Device, cost_limit: int) -> tuple[bool | str, int]:
    """Returns the result and its cost. The cost of an evaluation that fails is at most its limit plus one."""
    from k8sfromscratch.core.cel import CelEvaluationError, CostExceeded

    place = f" on device {'/'.join(device.id)}: CEL runtime error: "
    try:
        result, cost = program.evaluate_with_cost({"device": _build_values(device)}, cost_limit=cost_limit)
    except CelEvaluationError as error:
        return f"{place}{error}", cost_limit + isinstance(error, CostExceeded)
    if not isinstance(result, bool):
        return f"{place}CEL result of type {type(result).__name__} could not be converted to bool", cost
    return result, cost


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
