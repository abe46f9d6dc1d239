"""Admission plugins that have no test file of their own, with a view in memory."""

import pytest

from k8sfromscratch.api.errors import Forbidden, NotFound
from k8sfromscratch.api.registry import CONFIG_MAPS, NAMESPACES, PODS, PRIORITY_CLASSES, RESOURCES
from k8sfromscratch.components.apiserver.admission.decisions.chain import (
    OFF_BY_DEFAULT,
    PLUGINS,
    Chain,
    UnknownPlugin,
    build_chain,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_toleration_seconds import (
    DefaultTolerationSeconds,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.namespace_lifecycle import NamespaceLifecycle
from k8sfromscratch.components.apiserver.admission.decisions.plugins.priority import Priority
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.fakes.views import MemoryView

USER = UserInfo("someone")


def namespace(name, **metadata):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


def priority_class(name, value, **more):
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        **more,
    }


def build_request(resource, obj, namespace="n"):
    return AdmissionRequest(
        "CREATE", resource, "", namespace if resource.namespaced else "", obj["metadata"]["name"], USER, obj, None
    )


def pod(**spec):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "n"}, "spec": spec}


def test_objects_in_missing_namespaces_are_rejected() -> None:
    plugin, obj = NamespaceLifecycle(), {"metadata": {"name": "a"}}
    with pytest.raises(NotFound, match='namespaces "n" not found'):
        plugin.mutate(build_request(CONFIG_MAPS, obj), MemoryView())
    plugin.mutate(build_request(CONFIG_MAPS, obj), MemoryView(namespace("n")))
    plugin.mutate(build_request(NAMESPACES, namespace("m")), MemoryView())


def test_objects_in_terminating_namespaces_are_rejected() -> None:
    view = MemoryView(namespace("n", deletionTimestamp="2026-01-01T00:00:00Z"))
    with pytest.raises(Forbidden) as caught:
        NamespaceLifecycle().mutate(build_request(CONFIG_MAPS, {"metadata": {"name": "a"}}), view)
    assert caught.value.details["causes"] == [
        {"reason": "NamespaceTerminating", "message": "namespace n is being terminated", "field": "metadata.namespace"}
    ]


def test_pods_tolerate_an_unavailable_node_for_five_minutes_by_default() -> None:
    plugin = DefaultTolerationSeconds()
    plain = pod()
    plugin.mutate(build_request(PODS, plain), MemoryView())
    assert [(t["key"], t["tolerationSeconds"]) for t in plain["spec"]["tolerations"]] == [
        ("node.kubernetes.io/not-ready", 300),
        ("node.kubernetes.io/unreachable", 300),
    ]
    own = [{"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}]
    some = pod(tolerations=own)
    plugin.mutate(build_request(PODS, some), MemoryView())
    assert [(t["key"], t["tolerationSeconds"]) for t in some["spec"]["tolerations"]] == [
        ("node.kubernetes.io/not-ready", 5),
        ("node.kubernetes.io/unreachable", 300),
    ]
    everything = pod(tolerations=[{"operator": "Exists"}])
    plugin.mutate(build_request(PODS, everything), MemoryView())
    assert everything["spec"]["tolerations"] == [{"operator": "Exists"}]


def test_a_pod_gets_the_priority_of_its_class() -> None:
    view = MemoryView(
        priority_class("high", 1000, preemptionPolicy="Never"), priority_class("usual", 7, globalDefault=True)
    )
    named, unnamed = pod(priorityClassName="high"), pod()
    for obj in (named, unnamed):
        Priority().mutate(build_request(PODS, obj), view)
    assert (named["spec"]["priority"], named["spec"]["preemptionPolicy"]) == (1000, "Never")
    assert (unnamed["spec"]["priority"], unnamed["spec"]["priorityClassName"]) == (7, "usual")
    bare = pod()
    Priority().mutate(build_request(PODS, bare), MemoryView())
    assert bare["spec"] == {"priority": 0, "preemptionPolicy": "PreemptLowerPriority"}


def test_a_pod_cannot_set_another_priority() -> None:
    view = MemoryView(priority_class("high", 1000))
    with pytest.raises(Forbidden, match="no PriorityClass with name nope was found"):
        Priority().mutate(build_request(PODS, pod(priorityClassName="nope")), view)
    with pytest.raises(Forbidden, match="must not be provided in pod spec"):
        Priority().mutate(build_request(PODS, pod(priority=5)), view)


def test_a_second_default_class_is_rejected() -> None:
    view = MemoryView(priority_class("usual", 7, globalDefault=True))
    with pytest.raises(Forbidden, match="usual is already marked as default"):
        Priority().validate(build_request(PRIORITY_CLASSES, priority_class("other", 8, globalDefault=True)), view)
    Priority().validate(build_request(PRIORITY_CLASSES, priority_class("usual", 7, globalDefault=True)), view)


def test_all_plugins_mutate_in_order_before_any_validates() -> None:
    seen = []

    class Spy:
        resources = ()

        def __init__(self, name):
            self.name = name

        def mutate(self, request, view):
            seen.append(f"mutate {self.name}")

        def validate(self, request, view):
            seen.append(f"validate {self.name}")

    spies = Chain([Spy("a"), Spy("b")])
    request = build_request(CONFIG_MAPS, {"metadata": {"name": "a"}})
    spies.mutate(request, MemoryView())
    spies.validate(request, MemoryView())
    assert seen == ["mutate a", "mutate b", "validate a", "validate b"]
    assert build_chain(lambda: "12345").names == tuple(name for name in PLUGINS if name not in OFF_BY_DEFAULT)
    limits = [{"type": "Server", "qps": 1, "burst": 1}]
    configurations = {
        "EventRateLimit": {
            "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1",
            "kind": "Configuration",
            "limits": limits,
        }
    }
    assert build_chain(lambda: "12345", enable=OFF_BY_DEFAULT, configurations=configurations).names == tuple(PLUGINS)
    assert "Priority" not in build_chain(lambda: "12345", disable=["Priority"]).names
    with pytest.raises(UnknownPlugin, match="Prioritty"):
        build_chain(lambda: "12345", enable=["Prioritty"])
    with pytest.raises(UnknownPlugin, match='"ImagePolicyWebhook" is not supported'):
        build_chain(lambda: "12345", enable=["ImagePolicyWebhook"])
    assert "Priority" in build_chain(lambda: "12345", disable=["ImagePolicyWebhook"]).names


@pytest.mark.parametrize("resources", [(), (CONFIG_MAPS,)])
def test_a_plugin_processes_only_its_resources(resources):
    asked = []

    class Spy:
        def __init__(self):
            self.name, self.resources = "Spy", resources

        def mutate(self, request, view):
            asked.append(request.resource)

        def validate(self, request, view):
            asked.append(request.resource)

    spied = Chain([Spy()])
    for resource in RESOURCES:
        spied.mutate(build_request(resource, {"metadata": {"name": "a"}}), MemoryView())
        spied.validate(build_request(resource, {"metadata": {"name": "a"}}), MemoryView())
    assert set(asked) == set(resources or RESOURCES)
