"""The allocator: a table of claims, and a comparison with an exhaustive search."""

import itertools
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.components.scheduler.decisions.dra.allocator import AllocationError, NodeRefused, allocate
from k8sfromscratch.components.scheduler.decisions.dra.inventory import Inventory
from k8sfromscratch.components.scheduler.decisions.dra.results import build_allocation
from k8sfromscratch.core.dra.effort import Effort
from tests.support.effort import choose

CASES = yaml.safe_load((Path(__file__).parent / "allocations.yaml").read_text())
DRIVER = "gpu.example.com"


def build_inventory(case: dict[str, Any]) -> Inventory:
    """Creates an inventory from the short forms in allocations.yaml."""
    inventory = Inventory()
    for name, spec in {"gpu": {}, **case.get("classes", {})}.items():
        inventory.put_class(name, {"metadata": {"name": name}, "spec": spec})
    slices = case["slices"]
    for number, spec in enumerate(slices):
        pool = {"name": "p", "generation": 1, "resourceSliceCount": len(slices)} | spec.get("pool", {})
        place = {} if spec.keys() & {"allNodes", "nodeSelector", "perDeviceNodeSelection"} else {"nodeName": "n"}
        body = {"driver": DRIVER, **place, **spec, "pool": pool}
        inventory.put_slice(f"slice-{number}", {"metadata": {"name": f"slice-{number}"}, "spec": body})
    for number, results in enumerate(case.get("allocated", ())):
        result = {"driver": DRIVER, "pool": "p", **results}
        claim = {"metadata": {"name": f"used-{number}"}, "status": {"allocation": {"devices": {"results": [result]}}}}
        inventory.put_claim(f"default/used-{number}", claim)
    for number, rule in enumerate(case.get("taintRules", ())):
        inventory.put_taint_rule(f"rule-{number}", {"spec": rule})
    return inventory


def build_claims(case: dict[str, Any]) -> list[dict[str, Any]]:
    claims = []
    for number, devices in enumerate(case["claims"]):
        requests = [complete(request) for request in devices["requests"]]
        metadata = {"name": f"c{number}", "namespace": "default"}
        claims.append({"metadata": metadata, "spec": {"devices": {**devices, "requests": requests}}})
    return claims


def complete(request: dict[str, Any]) -> dict[str, Any]:
    """Adds the device class, and `exactly` if the request does not have options."""
    if "firstAvailable" in request:
        return {
            **request,
            "firstAvailable": [{"deviceClassName": "gpu", **option} for option in request["firstAvailable"]],
        }
    name = request["name"]
    return {"name": name, "exactly": {"deviceClassName": "gpu", **{k: v for k, v in request.items() if k != "name"}}}


def find(case: dict[str, Any]) -> list[dict[str, Any]] | None:
    inventory, claims = build_inventory(case), build_claims(case)
    ids = map("share-{}".format, itertools.count(1))
    picks = allocate(
        claims, inventory.classes, inventory.pools_of("n"), inventory, "n", lambda selector: True, Effort()
    )
    if picks is None:
        return None
    return [build_allocation(claim, chosen, "n", ids.__next__) for claim, chosen in zip(claims, picks, strict=True)]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_cases(case: dict[str, Any]) -> None:
    if "refused" in case:
        with pytest.raises((AllocationError, NodeRefused)) as caught:
            find(case)
        assert case["refused"] in str(caught.value)
        return
    found = find(case)
    if case["devices"] is None:
        assert found is None
        return
    assert found is not None
    short = [[f"{r['request']}={r['device']}" for r in allocation["devices"]["results"]] for allocation in found]
    assert short == case["devices"]
    for allocation, expected in zip(found, case.get("allocations", ()), strict=False):
        devices = {key: value for key, value in allocation["devices"].items() if key != "results"}
        assert {**allocation, "devices": devices} == {"devices": {}, **expected}
    for result, expected in zip(found[0]["devices"]["results"], case.get("results", ()), strict=False):
        assert {key: result.get(key) for key in expected} == expected


# Comparison with all possible assignments of devices to requests

MODELS = ("a", "b")


@st.composite
def small_cases(draw: st.DrawFn) -> dict[str, Any]:
    """Up to 4 devices with 2 attributes and a shared counter, and up to 3 requests in 2 claims."""
    devices = [
        {
            "name": f"d{number}",
            "attributes": {
                "model": {"string": draw(st.sampled_from(MODELS))},
                "numa": {"int": draw(st.integers(0, 1))},
            },
            "consumesCounters": [{"counterSet": "s", "counters": {"memory": {"value": str(draw(st.integers(1, 3)))}}}],
        }
        for number in range(draw(st.integers(0, 4)))
    ]
    claims = []
    for _ in range(draw(st.integers(1, 2))):
        requests = []
        for number in range(draw(st.integers(1, 2))):
            model = draw(st.sampled_from((None, *MODELS)))
            selectors = [{"cel": {"expression": f'device.attributes["{DRIVER}"].model == "{model}"'}}] if model else []
            requests.append({"name": f"r{number}", "count": draw(st.integers(1, 2)), "selectors": selectors})
        kind = draw(st.sampled_from((None, "matchAttribute", "distinctAttribute")))
        claims.append({"requests": requests, "constraints": [{kind: f"{DRIVER}/numa"}] if kind else []})
    counters = {"name": "s", "counters": {"memory": {"value": str(draw(st.integers(2, 8)))}}}
    slices = [{"devices": devices}, {"sharedCounters": [counters]}]
    used = [{"device": "d0"}] if devices and draw(st.booleans()) else []
    return {"slices": slices, "claims": claims, "allocated": used}


def is_solvable(case: dict[str, Any]) -> bool:
    """Tries each assignment of devices to places. Considers all rules only at the end."""
    devices = {device["name"]: device for device in case["slices"][0]["devices"]}
    taken = [used["device"] for used in case["allocated"]]
    memory = int(case["slices"][1]["sharedCounters"][0]["counters"]["memory"]["value"])
    places = [
        (number, request)
        for number, claim in enumerate(case["claims"])
        for request in claim["requests"]
        for _ in range(request["count"])
    ]
    free = [name for name in devices if name not in taken]
    for names in itertools.permutations(free, len(places)):
        used = sum(int(devices[n]["consumesCounters"][0]["counters"]["memory"]["value"]) for n in (*names, *taken))
        if used > memory:
            continue
        fits = all(
            not request["selectors"]
            or f'"{devices[name]["attributes"]["model"]["string"]}"' in request["selectors"][0]["cel"]["expression"]
            for (_, request), name in zip(places, names, strict=True)
        )
        if fits and all(
            satisfies(
                claim,
                [
                    devices[n]["attributes"]["numa"]["int"]
                    for (c, _), n in zip(places, names, strict=True)
                    if c == number
                ],
            )
            for number, claim in enumerate(case["claims"])
        ):
            return True
    return False


def satisfies(claim: dict[str, Any], values: list[int]) -> bool:
    if not claim["constraints"]:
        return True
    is_distinct = "distinctAttribute" in claim["constraints"][0]
    return len(set(values)) == (len(values) if is_distinct else 1)


@settings(max_examples=choose(40, search=300))
@given(small_cases())
def test_the_search_finds_a_solution_if_there_is_one(case: dict[str, Any]) -> None:
    found = find(case)
    assert (found is not None) == is_solvable(case)
    if found is not None:
        names = [result["device"] for allocation in found for result in allocation["devices"]["results"]]
        assert len(set(names)) == len(names)
        assert not {used["device"] for used in case["allocated"]} & set(names)
