"""Claims for extended resources: which containers share devices."""

import pytest
import yaml

from k8sfromscratch.core.dra.extended import build_claim, build_mappings, read_uses

GPU = "example.com/gpu"
CASES = {
    "containers have their own devices": (
        "containers: [{name: a, resources: {requests: {cpu: 1, example.com/gpu: 2}}}, "
        "{name: b, resources: {requests: {example.com/gpu: 1}}}, {name: c}]",
        {"container-0-request-1": 2, "container-1-request-0": 1},
        {("a", "container-0-request-1"), ("b", "container-1-request-0")},
    ),
    "init containers use the devices of later containers": (
        "initContainers: [{name: a, resources: {requests: {example.com/gpu: 1}}}], "
        "containers: [{name: b, resources: {requests: {example.com/gpu: 1}}}]",
        {"container-1-request-0": 1},
        {("a", "container-1-request-0"), ("b", "container-1-request-0")},
    ),
    "init containers share what is missing": (
        "initContainers: [{name: a, resources: {requests: {example.com/gpu: 2}}}, "
        "{name: b, resources: {requests: {example.com/gpu: 4}}}], "
        "containers: [{name: c, resources: {requests: {example.com/gpu: 1}}}]",
        {"container-1-request-0": 3, "container-2-request-0": 1},
        {(name, f"container-{number}-request-0") for name in "ab" for number in (1, 2)}
        | {("c", "container-2-request-0")},
    ),
    "a sidecar keeps its devices": (
        "initContainers: [{name: a, restartPolicy: Always, resources: {requests: {example.com/gpu: 1}}}, "
        "{name: b, resources: {requests: {example.com/gpu: 1}}}], containers: [{name: c}]",
        {"container-0-request-0": 1, "container-1-request-0": 1},
        {("a", "container-0-request-0"), ("b", "container-1-request-0")},
    ),
}


@pytest.mark.parametrize(("spec", "counts", "mappings"), CASES.values(), ids=CASES)
def test_requests_and_mappings(spec, counts, mappings):
    uses = read_uses(yaml.safe_load(f"{{{spec}}}"))
    claim = build_claim({"namespace": "default", "name": "web", "uid": "u1"}, uses, {GPU: "gpu"})
    requests = claim["spec"]["devices"]["requests"]
    assert {request["name"]: request["exactly"]["count"] for request in requests} == counts
    found = [(mapping["containerName"], mapping["requestName"]) for mapping in build_mappings(uses, [GPU])]
    assert set(found) == mappings and len(found) == len(mappings)
