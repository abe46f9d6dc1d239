"""Plugins for default classes, storage finalizers, growing claims, runtime classes, new nodes and device taints."""

import pytest

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.registry import (
    INGRESSES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    VOLUME_ATTRIBUTES_CLASSES,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_ingress_class import DefaultIngressClass
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_storage_class import DefaultStorageClass
from k8sfromscratch.components.apiserver.admission.decisions.plugins.extended_resource_toleration import (
    ExtendedResourceToleration,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.nodes import TaintNodesByCondition
from k8sfromscratch.components.apiserver.admission.decisions.plugins.pvc_resize import PersistentVolumeClaimResize
from k8sfromscratch.components.apiserver.admission.decisions.plugins.runtime_class import (
    RuntimeClass,
    merge_tolerations,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.storage_object_in_use import (
    StorageObjectInUseProtection,
)
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.fakes.views import MemoryView


def request(resource, obj, old=None):
    space = "n" if resource.namespaced else ""
    return AdmissionRequest(
        "CREATE" if old is None else "UPDATE", resource, "", space, obj["metadata"]["name"], UserInfo("u"), obj, old
    )


def admit(plugin, resource, obj, view=None, old=None):
    view, asked = view or MemoryView(), request(resource, obj, old)
    plugin.mutate(asked, view)
    plugin.validate(asked, view)
    return obj


def build_object(name="x", annotations=None, **spec):
    return {"metadata": {"name": name, **({"annotations": annotations} if annotations else {})}, "spec": spec}


def storage_class(name, created="2026-01-01T00:00:00Z", default=True, **more):
    mark = {"storageclass.kubernetes.io/is-default-class": "true" if default else "false"}
    metadata = {"name": name, "annotations": mark, "creationTimestamp": created}
    return {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": metadata, **more}


OLD, NEW = storage_class("old", "2025-01-01T00:00:00Z"), storage_class("new")


@pytest.mark.parametrize(
    ("classes", "claim", "chosen"),
    [
        ((), build_object(), None),
        ((storage_class("a", default=False),), build_object(), None),
        ((OLD, NEW), build_object(), "new"),
        ((NEW, storage_class("also-new")), build_object(), "also-new"),
        ((NEW,), build_object(storageClassName="other"), "other"),
        ((NEW,), build_object(storageClassName=""), ""),
        ((NEW,), build_object(annotations={"volume.beta.kubernetes.io/storage-class": "other"}), None),
    ],
)
def test_claims_without_a_class_get_the_newest_default(classes, claim, chosen):
    assert (
        admit(DefaultStorageClass(), PERSISTENT_VOLUME_CLAIMS, claim, MemoryView(*classes))["spec"].get(
            "storageClassName"
        )
        == chosen
    )


def test_ingresses_without_a_class_get_the_default() -> None:
    mark = {"ingressclass.kubernetes.io/is-default-class": "true"}
    view = MemoryView(
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "IngressClass",
            "metadata": {"name": "nginx", "annotations": mark},
        }
    )
    assert admit(DefaultIngressClass(), INGRESSES, build_object(), view)["spec"] == {"ingressClassName": "nginx"}
    assert admit(DefaultIngressClass(), INGRESSES, build_object(ingressClassName="own"), view)["spec"] == {
        "ingressClassName": "own"
    }
    assert (
        admit(DefaultIngressClass(), INGRESSES, build_object(annotations={"kubernetes.io/ingress.class": "old"}), view)[
            "spec"
        ]
        == {}
    )
    assert admit(DefaultIngressClass(), INGRESSES, build_object())["spec"] == {}


def test_new_storage_objects_get_a_finalizer() -> None:
    plugin = StorageObjectInUseProtection()
    assert admit(plugin, PERSISTENT_VOLUME_CLAIMS, build_object())["metadata"]["finalizers"] == [
        "kubernetes.io/pvc-protection"
    ]
    assert admit(plugin, PERSISTENT_VOLUMES, build_object())["metadata"]["finalizers"] == [
        "kubernetes.io/pv-protection"
    ]
    assert admit(plugin, VOLUME_ATTRIBUTES_CLASSES, build_object())["metadata"]["finalizers"] == [
        "kubernetes.io/vac-protection"
    ]
    assert "finalizers" not in admit(plugin, PERSISTENT_VOLUMES, build_object(), old=build_object())["metadata"], (
        "updates can remove the finalizer"
    )


def build_claim(size, class_name="fast", phase="Bound"):
    return {
        **build_object(storageClassName=class_name, resources={"requests": {"storage": size}}),
        "status": {"phase": phase},
    }


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        (build_claim("1Gi"), build_claim("2Gi"), None),
        (build_claim("1Gi"), build_claim("1024Mi"), None),
        (
            build_claim("1Gi", phase="Pending"),
            build_claim("2Gi"),
            "Only bound persistent volume claims can be expanded",
        ),
        (
            build_claim("1Gi", "fixed"),
            build_claim("2Gi", "fixed"),
            "the storageclass that provisions the pvc must support resize",
        ),
        (build_claim("1Gi", "gone"), build_claim("2Gi", "gone"), "only dynamically provisioned pvc can be resized"),
        (build_claim("1Gi", "fixed"), build_claim("1Gi", "fixed"), None),
    ],
)
def test_claims_can_grow_if_their_class_allows_it(old, new, problem):
    view = MemoryView(storage_class("fast", allowVolumeExpansion=True), storage_class("fixed"))
    if problem is None:
        admit(PersistentVolumeClaimResize(), PERSISTENT_VOLUME_CLAIMS, new, view, old)
        return
    with pytest.raises(Forbidden, match=problem):
        admit(PersistentVolumeClaimResize(), PERSISTENT_VOLUME_CLAIMS, new, view, old)


TOLERATION = {"key": "sandbox", "operator": "Exists"}


def build_runtime_class(**more):
    return MemoryView(
        {
            "apiVersion": "node.k8s.io/v1",
            "kind": "RuntimeClass",
            "metadata": {"name": "sandbox"},
            "handler": "kata",
            **more,
        }
    )


def test_a_pod_gets_overhead_and_scheduling_of_its_runtime_class() -> None:
    view = build_runtime_class(
        overhead={"podFixed": {"cpu": "250m"}},
        scheduling={"nodeSelector": {"kata": "yes"}, "tolerations": [TOLERATION]},
    )
    spec = admit(RuntimeClass(), PODS, build_object(runtimeClassName="sandbox", nodeSelector={"disk": "ssd"}), view)[
        "spec"
    ]
    assert spec["overhead"] == {"cpu": "250m"}
    assert spec["nodeSelector"] == {"disk": "ssd", "kata": "yes"}
    assert spec["tolerations"] == [TOLERATION]


@pytest.mark.parametrize(
    ("spec", "problem"),
    [
        ({"runtimeClassName": "other"}, 'pod rejected: RuntimeClass "other" not found'),
        (
            {"runtimeClassName": "sandbox", "overhead": {"cpu": "1"}},
            "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead",
        ),
        (
            {"overhead": {"cpu": "1"}},
            "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
        ),
        (
            {"runtimeClassName": "sandbox", "nodeSelector": {"kata": "no"}},
            r"conflict: runtimeClass.scheduling.nodeSelector\[kata\] = yes; pod.spec.nodeSelector\[kata\] = no",
        ),
    ],
)
def test_pods_that_contradict_their_runtime_class_are_rejected(spec, problem):
    view = build_runtime_class(overhead={"podFixed": {"cpu": "250m"}}, scheduling={"nodeSelector": {"kata": "yes"}})
    with pytest.raises(Forbidden, match=problem):
        admit(RuntimeClass(), PODS, build_object(**spec), view)


def test_covered_tolerations_are_removed() -> None:
    narrow = {"key": "k", "operator": "Equal", "value": "v", "effect": "NoSchedule"}
    wide = {"key": "k", "operator": "Exists"}
    short, long = (
        {"key": "k", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds} for seconds in (5, 50)
    )
    assert merge_tolerations([narrow], [wide]) == [wide]
    assert merge_tolerations([wide], [narrow]) == [wide]
    assert merge_tolerations([narrow], [narrow]) == [narrow]
    assert merge_tolerations([short], [long]) == [long]
    assert merge_tolerations([narrow], [{**narrow, "value": "w"}]) == [narrow, {**narrow, "value": "w"}]


def test_new_nodes_get_a_taint() -> None:
    not_ready = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
    own = {"key": "own", "effect": "NoExecute"}
    assert admit(TaintNodesByCondition(), NODES, build_object(taints=[own]))["spec"]["taints"] == [own, not_ready]
    assert admit(TaintNodesByCondition(), NODES, build_object(taints=[not_ready]))["spec"]["taints"] == [not_ready]
    assert admit(TaintNodesByCondition(), NODES, build_object(), old=build_object())["spec"] == {}


def test_pods_that_use_a_device_tolerate_its_taint() -> None:
    containers = [
        {
            "name": "c",
            "resources": {
                "requests": {"cpu": "1", "example.com/gpu": "1", "hugepages-2Mi": "2Mi", "x.kubernetes.io/y": "1"}
            },
        }
    ]
    spec = admit(ExtendedResourceToleration(), PODS, build_object(containers=containers))["spec"]
    assert spec["tolerations"] == [{"key": "example.com/gpu", "operator": "Exists", "effect": "NoSchedule"}]
    assert (
        "tolerations" not in admit(ExtendedResourceToleration(), PODS, build_object(containers=[{"name": "c"}]))["spec"]
    )
