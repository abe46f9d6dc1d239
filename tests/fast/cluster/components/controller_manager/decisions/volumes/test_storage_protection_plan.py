"""Storage protection: claims, volumes and attributes classes are kept while they are in use."""

from k8sfromscratch.components.controller_manager.decisions.volumes.storage_protection import (
    plan_claim,
    plan_class,
    plan_usage,
    plan_volume,
)
from k8sfromscratch.core.plan import NOTHING

PVC, PV = "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection"


def claim(make, **meta):
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": make.meta("data", **meta),
        "spec": {},
        "status": {"phase": "Bound"},
    }


def volume(make, phase, **meta):
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": make.meta("v", None, **meta),
        "spec": {},
        "status": {"phase": phase},
    }


def using(make, node, **volume):
    pod = make.pod("web", node=node)
    pod["spec"]["volumes"] = [{"name": "data", **volume}]
    return pod


def finalizers(plan):
    (write,) = plan.steps
    return write.object["metadata"]["finalizers"]


def test_a_claim_is_protected_until_the_last_pod_has_ended(make):
    assert finalizers(plan_claim(claim(make), ())) == [PVC]
    assert plan_claim(claim(make, finalizers=[PVC]), ()) == NOTHING
    going = claim(make, finalizers=["mine", PVC], deletionTimestamp=make.at(0))
    by_name = using(make, "n1", persistentVolumeClaim={"claimName": "data"})
    assert plan_claim(going, [by_name]) == NOTHING
    assert finalizers(plan_claim(going, [])) == ["mine"]
    # The pod has no node yet. The kubelet will not start it with a claim that is being deleted.
    assert finalizers(plan_claim(going, [using(make, "", persistentVolumeClaim={"claimName": "data"})])) == ["mine"]
    assert finalizers(plan_claim(going, [using(make, "n1", persistentVolumeClaim={"claimName": "other"})])) == ["mine"]


def test_the_claim_of_an_ephemeral_volume_is_in_use(make):
    going = claim(make, finalizers=[PVC], deletionTimestamp=make.at(0))
    going["metadata"]["name"] = "web-data"
    pod = using(make, "n1", ephemeral={})
    assert finalizers(plan_claim(going, [pod])) == [], "the claim has only the same name"
    going["metadata"]["ownerReferences"] = [{"uid": pod["metadata"]["uid"], "controller": True}]
    assert plan_claim(going, [pod]) == NOTHING
    pod["metadata"] |= {"deletionTimestamp": make.at(0), "deletionGracePeriodSeconds": 0}
    assert finalizers(plan_claim(going, [pod])) == []


def test_a_volume_is_protected_while_it_is_bound(make):
    assert finalizers(plan_volume(volume(make, "Available"))) == [PV]
    assert plan_volume(volume(make, "Bound", finalizers=[PV], deletionTimestamp=make.at(0))) == NOTHING
    assert finalizers(plan_volume(volume(make, "Released", finalizers=[PV], deletionTimestamp=make.at(0)))) == []


def test_an_attributes_class_is_protected_while_it_is_referenced(make):
    def named(**meta):
        return {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "VolumeAttributesClass",
            "metadata": make.meta("gold", None, **meta),
        }

    vac = "kubernetes.io/vac-protection"
    assert finalizers(plan_class(named(), (), ())) == [vac]
    going = named(finalizers=[vac], deletionTimestamp=make.at(0))
    assert finalizers(plan_class(going, [claim(make)], [volume(make, "Bound")])) == []
    wanting, having, changing, held = claim(make), claim(make), claim(make), volume(make, "Bound")
    wanting["spec"]["volumeAttributesClassName"] = "gold"
    having["status"]["currentVolumeAttributesClassName"] = "gold"
    changing["status"]["modifyVolumeStatus"] = {"targetVolumeAttributesClassName": "gold", "status": "InProgress"}
    held["spec"]["volumeAttributesClassName"] = "gold"
    for claims, volumes in (([wanting], []), ([having], []), ([changing], []), ([], [held])):
        assert plan_class(going, claims, volumes) == NOTHING


def test_the_condition_shows_whether_a_pod_uses_the_claim(make):
    def condition(claim, *pods):
        (update,) = plan_usage(claim, pods, make.later(60)).steps
        return update.object["status"]["conditions"][0]

    pending = using(make, "", persistentVolumeClaim={"claimName": "data"})
    ended = {**pending, "status": {"phase": "Succeeded"}}
    unused = condition(claim(make), ended)
    assert unused == {
        "type": "Unused",
        "status": "True",
        "reason": "NoPodsUsingPVC",
        "message": "No pods are currently referencing this PVC",
        "lastTransitionTime": make.at(60),
    }
    known = {**claim(make), "status": {"phase": "Bound", "conditions": [unused]}}
    assert plan_usage({**known, "status": {"phase": "Pending"}}, [], make.now) == NOTHING
    assert plan_usage(known, [ended], make.later(90)) == NOTHING
    used = condition(known, ended, pending)
    assert (used["status"], used["reason"]) == ("False", "PodUsingPVC")
