"""The status of a claim while its volume grows."""

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.core.volumes import expansion

NOW, LATER = "2026-01-01T00:00:00Z", "2026-01-01T00:01:00Z"
OTHER = {"type": "Unused", "status": "True"}


def make_claim(**status):
    return {"metadata": {"name": "data"}, "status": {"capacity": {"storage": "1Gi"}, "conditions": [OTHER], **status}}


def make_volume(size):
    return {"spec": {"capacity": {"storage": size}}}


def types(status):
    return [condition["type"] for condition in status["conditions"]]


def test_an_expansion_from_the_request_to_the_new_size():
    claim = make_claim()
    assert not expansion.needs_node(claim, make_volume("1024Mi"))
    claim["status"] = expansion.begin(claim, expansion.CONTROLLER_RESIZES, NOW, size="2Gi")
    assert expansion.find_phase(claim) == "ControllerResizeInProgress"
    assert claim["status"]["allocatedResources"] == {"storage": "2Gi"}
    claim["status"] = expansion.fail(claim, "", "busy", LATER)
    assert types(claim["status"]) == ["Unused", "Resizing", "ControllerResizeError"]
    claim["status"] = expansion.wait_for_node(claim, LATER)
    assert expansion.needs_node(claim, make_volume("2Gi"))
    claim["status"] = expansion.begin(claim, expansion.NODE_RESIZES, LATER)
    resizing = condition_of(claim, "Resizing")
    assert resizing == {"type": "Resizing", "status": "True", "lastTransitionTime": NOW}, "since the first attempt"
    claim["status"] = expansion.finish(claim, "2Gi")
    assert claim["status"] == {
        "capacity": {"storage": "2Gi"},
        "allocatedResources": {"storage": "2Gi"},
        "conditions": [OTHER],
    }
    assert not expansion.needs_node(claim, make_volume("2Gi"))


def test_a_size_that_is_not_possible_is_not_tried_again():
    claim = make_claim(allocatedResourceStatuses={"storage": expansion.NODE_RESIZES})
    claim["status"] = expansion.fail(claim, expansion.NODE_INFEASIBLE, "too large", NOW)
    assert types(claim["status"]) == ["Unused", "NodeResizeError"]
    assert not expansion.needs_node(claim, make_volume("2Gi"))
