"""The plugins that are disabled by default: AlwaysPullImages, DenyServiceExternalIPs, EventRateLimit."""

from typing import Any

import pytest

from k8sfromscratch.api.errors import Forbidden, TooManyRequests
from k8sfromscratch.api.registry import EVENTS, PODS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.admission.decisions.chain import OFF_BY_DEFAULT, build_chain
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.fakes.views import MemoryView

VIEW = MemoryView()


def build_request(
    resource: Resource,
    obj: dict[str, Any],
    old: dict[str, Any] | None = None,
    *,
    user: str = "ann",
    namespace: str = "n",
) -> AdmissionRequest:
    return AdmissionRequest(
        "CREATE" if old is None else "UPDATE", resource, "", namespace, "x", UserInfo(user), obj, old
    )


def build_single_chain(name: str, **more: Any) -> Any:
    """Returns a chain with only this plugin."""
    return build_chain(lambda: "12345", enable=[name], disable=list(build_chain(lambda: "12345").names), **more)


def pod(image: str, policy: str = "IfNotPresent") -> dict[str, Any]:
    container = {"name": "a", "image": image, "imagePullPolicy": policy}
    volume = {"name": "v", "image": {"reference": image, "pullPolicy": policy}}
    return {
        "metadata": {"name": "x"},
        "spec": {"initContainers": [dict(container)], "containers": [dict(container)], "volumes": [volume]},
    }


def test_optional_plugins_are_disabled_by_default() -> None:
    assert not OFF_BY_DEFAULT & set(build_chain(lambda: "12345").names)


def test_always_pull_images_sets_the_pull_policy() -> None:
    always, request = build_single_chain("AlwaysPullImages"), build_request(PODS, pod("private"))
    with pytest.raises(
        Forbidden,
        match=(
            r'spec.initContainers\[0\].imagePullPolicy: Unsupported value: "IfNotPresent": supported values: "Always"'
        ),
    ):
        always.validate(request, VIEW)
    always.mutate(request, VIEW)
    assert request.obj == pod("private", "Always")
    always.validate(request, VIEW)


def test_always_pull_images_ignores_updates_of_older_pods() -> None:
    always, request = build_single_chain("AlwaysPullImages"), build_request(PODS, pod("private"), pod("private"))
    always.mutate(request, VIEW)
    always.validate(request, VIEW)
    assert request.obj == pod("private")


@pytest.mark.parametrize(
    ("old", "new", "is_denied"),
    [
        (None, [], False),
        (None, ["192.0.2.1"], True),
        (["192.0.2.1"], ["192.0.2.1"], False),
        (["192.0.2.1"], ["192.0.2.1", "192.0.2.2"], True),
    ],
)
def test_new_external_ips_are_rejected(old: list[str] | None, new: list[str], is_denied: bool) -> None:
    request = build_request(
        SERVICES, {"spec": {"externalIPs": new}}, None if old is None else {"spec": {"externalIPs": old}}
    )
    if is_denied:
        with pytest.raises(Forbidden, match="Use of external IPs is denied by admission control"):
            build_single_chain("DenyServiceExternalIPs").validate(request, VIEW)
    else:
        build_single_chain("DenyServiceExternalIPs").validate(request, VIEW)


def limits(*given: dict[str, Any]) -> dict[str, Any]:
    return {
        "EventRateLimit": {
            "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1",
            "kind": "Configuration",
            "limits": list(given),
        }
    }


def event(name: str = "web") -> dict[str, Any]:
    return {"source": {"component": "kubelet"}, "involvedObject": {"kind": "Pod", "name": name}}


def test_events_are_limited_by_namespace() -> None:
    now_s = 0.0
    limited = build_single_chain(
        "EventRateLimit", configurations=limits({"type": "Namespace", "qps": 2, "burst": 3}), monotonic=lambda: now_s
    )

    def accepted(count: int, namespace: str) -> int:
        found = 0
        for _ in range(count):
            try:
                limited.validate(build_request(EVENTS, event(), namespace=namespace), VIEW)
                found += 1
            except TooManyRequests as error:
                assert error.message == f"limit reached on type Namespace for key {namespace}"
        return found

    assert (accepted(5, "a"), accepted(5, "b")) == (3, 3)
    now_s = 1.0
    assert accepted(5, "a") == 2
    now_s = 100.0
    assert accepted(5, "a") == 3


@pytest.mark.parametrize(("kind", "others"), [("Server", 0), ("User", 1), ("SourceAndObject", 1)])
def test_events_are_limited_by_other_keys(kind: str, others: int) -> None:
    limited = build_single_chain("EventRateLimit", configurations=limits({"type": kind, "qps": 1, "burst": 1}))
    limited.validate(build_request(EVENTS, event()), VIEW)
    with pytest.raises(TooManyRequests):
        limited.validate(build_request(EVENTS, event()), VIEW)
    other = build_request(EVENTS, event("db"), user="bob")
    if others:
        limited.validate(other, VIEW)
    else:
        with pytest.raises(TooManyRequests):
            limited.validate(other, VIEW)


def test_limits_need_a_configuration() -> None:
    with pytest.raises(ConfigurationError, match="--admission-control-config-file"):
        build_single_chain("EventRateLimit")
    with pytest.raises(ConfigurationError, match=r"limits\[0\].qps: Input should be greater than 0"):
        build_single_chain("EventRateLimit", configurations=limits({"type": "Server", "qps": 0, "burst": 1}))
