"""Pods with user namespaces get IDs that no other pod has, within the administrator's range."""

import asyncio
import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.pods.pod_actions import PodActions, StepFailed
from k8sfromscratch.components.kubelet.pods.user_ids import reserve_user_ids
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.user_namespaces import ALL_IDS, find_allowed_ids, select_first_id


def test_ids_stay_reserved_until_the_directory_of_the_pod_is_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lines = "alice:100000:65536\nkubelet:196608:131072\n"
    monkeypatch.setattr(machine, "read_subordinate_ids", lambda: (lines, lines))
    (tmp_path / "without-namespace").mkdir()
    first, second, again = (reserve_user_ids(tmp_path, uid) for uid in "aba")
    assert {first, second} == {196608, 262144} and again == first
    with pytest.raises(ConfigError, match="other pods use all 2 ranges"):
        reserve_user_ids(tmp_path, "c")
    shutil.rmtree(tmp_path / "a")
    assert reserve_user_ids(tmp_path, "c") == first
    (tmp_path / "b" / "userns").write_text("")  # after a power loss
    assert reserve_user_ids(tmp_path, "b") == second


def test_without_a_line_for_the_kubelet_pods_get_any_ids_but_those_of_the_node() -> None:
    assert find_allowed_ids("alice:100000:65536\n", "") == ALL_IDS
    assert ALL_IDS[0] == 65536 and ALL_IDS[-1] + 65535 < 2**32 - 1


@pytest.mark.parametrize(
    ("subuid", "subgid"),
    [
        ("kubelet:65536:65536", ""),
        ("kubelet:65536:65536", "kubelet:131072:65536"),
        *((line, line) for line in ("kubelet:0:65536", "kubelet:100000:65536", "kubelet:65536:100", "kubelet:65536:0")),
        *((line, line) for line in ("kubelet:x:1", "kubelet:1", "kubelet:65536:65536\nkubelet:131072:65536")),
    ],
)
def test_unusable_ranges_are_reported(subuid: str, subgid: str) -> None:
    with pytest.raises(ConfigError, match="/etc/subuid"):
        find_allowed_ids(subuid, subgid)


def test_the_first_pods_of_nodes_get_different_small_ids() -> None:
    ids = {select_first_id(ALL_IDS, (), f"pod-{number}") for number in range(50)}
    assert len(ids) > 25 and max(ids) < 2**23


@pytest.mark.parametrize(("has_host_users", "count"), [(False, 1), (True, 0)])
def test_the_failed_sandbox_of_a_user_namespace_is_counted(has_host_users: bool, count: int) -> None:
    registry = CollectorRegistry()
    actions = PodActions(SimpleNamespace(measurements=Measurements(registry), events=Mock()))
    actions._find_runtime_class = Mock(side_effect=OSError)
    with pytest.raises(StepFailed):
        asyncio.run(actions.create_sandbox({"spec": {"hostUsers": has_host_users}}, 0))
    for name in ("kubelet_started_user_namespaced_pods_total", "kubelet_started_user_namespaced_pods_errors_total"):
        assert registry.get_sample_value(name) == count
