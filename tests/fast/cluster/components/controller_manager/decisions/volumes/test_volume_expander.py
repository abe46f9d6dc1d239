"""A claim of the class local-path can grow."""

from datetime import UTC, datetime

import pytest

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, PROVISIONED_BY
from k8sfromscratch.components.controller_manager.decisions.volumes.volume_expander import plan
from k8sfromscratch.core.volumes import expansion

CLAIM = {
    "metadata": {"name": "db"},
    "spec": {"resources": {"requests": {"storage": "2Gi"}}},
    "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}},
}


def build_volume(path):
    metadata = {"name": "v", "annotations": {PROVISIONED_BY: LOCAL_PROVISIONER}}
    return {"metadata": metadata, "spec": {"capacity": {"storage": "1Gi"}, "local": {"path": path}}}


def list_states(claim, volume):
    """Returns the claim and the volume after each write."""
    (update,) = plan(claim, volume, datetime(2027, 1, 1, tzinfo=UTC)).steps
    states = []
    while update:
        claim, volume = (update.object, volume) if update.subresource else (claim, update.object)
        states.append((claim, volume))
        update = update.then and update.then(update.object)
    return states


@pytest.mark.parametrize(("path", "needs_node"), [("/var/lib/v", True), ("/simulated/v", False)])
def test_the_volume_gets_the_capacity_and_then_its_node_extends_it(path, needs_node):
    claim, volume = list_states(CLAIM, build_volume(path))[-1]
    assert volume["spec"]["capacity"] == {"storage": "2Gi"}
    assert expansion.needs_node(claim, volume) == needs_node
    assert not expansion.needs_controller(claim)


def test_the_claim_shows_the_expansion_after_each_write():
    for claim, _ in list_states(CLAIM, build_volume("/var/lib/v")):
        assert claim["status"]["allocatedResources"] == {"storage": "2Gi"}
        assert expansion.find_phase(claim)


def test_an_interrupted_expansion_continues():
    *interrupted, complete = list_states(CLAIM, build_volume("/var/lib/v"))
    assert [list_states(*state)[-1] for state in interrupted] == [complete, complete]
