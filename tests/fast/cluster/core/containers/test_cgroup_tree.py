"""The cgroups of pods by quality of service, and reserved resources."""

import pytest

from k8sfromscratch.core.containers.cgroup_tree import (
    find_class_shares,
    is_slice,
    list_container_groups,
    list_possible_groups,
    locate_slice,
    parse_reserved,
    pod_group,
)
from tests.support.fakes.pod_machine import make_pod


def app(cpu: str, *, limit: bool = False) -> dict:
    amounts = {"cpu": cpu, "memory": "1Mi"}
    return {"name": "app", "resources": {"requests": amounts, "limits": amounts if limit else {}}}


@pytest.mark.parametrize(
    ("pod", "parent"),
    [
        (make_pod(app("1", limit=True)), "/kubepods"),
        (make_pod(app("1")), "/kubepods/burstable"),
        (make_pod(), "/kubepods/besteffort"),
    ],
)
def test_each_quality_of_service_has_its_own_group(pod, parent):
    uid = pod["metadata"]["uid"]
    assert pod_group(pod) == f"{parent}/pod{uid}"
    assert pod_group(pod) in list_possible_groups(uid)


def test_the_group_of_burstable_pods_gets_what_they_request():
    ended = {**make_pod(app("4")), "status": {"phase": "Succeeded"}}
    pods = [make_pod(app("500m")), make_pod(app("1")), make_pod(app("8", limit=True)), make_pod(), ended]
    assert find_class_shares(pods) == {"/kubepods/burstable": 1536, "/kubepods/besteffort": 2}
    assert find_class_shares([]) == {"/kubepods/burstable": 2, "/kubepods/besteffort": 2}


def test_reserved_resources_are_added():
    found = parse_reserved({"cpu": "100m", "memory": "1Gi"}, {"cpu": "1", "pid": "1000"})
    assert found == {"cpu": 1100, "memory": 1 << 30, "ephemeral-storage": 0, "pid": 1000}
    with pytest.raises(ValueError, match="cannot reserve resource 'gpu'"):
        parse_reserved({"gpu": "1"})


def test_slices_of_systemd():
    group = locate_slice("/kubepods/burstable/poda-b")
    assert group == "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-poda_b.slice"
    assert is_slice(group) and group in list_possible_groups("a-b")
    assert f"{group}/cri-containerd-1.scope" in list_container_groups(group, "1")
    assert list_container_groups("/kubepods/poda-b", "1") == ("/kubepods/poda-b/1",)
