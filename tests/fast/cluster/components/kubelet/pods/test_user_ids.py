"""Pods with user namespaces get IDs that no other pod has, within the administrator's range."""

import shutil
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.pods.user_ids import reserve_user_ids
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.user_namespaces import ALL_IDS, find_allowed_ids


def test_ids_stay_reserved_until_the_directory_of_the_pod_is_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lines = "alice:100000:65536\nkubelet:196608:131072\n"
    monkeypatch.setattr(machine, "read_subordinate_ids", lambda: (lines, lines))
    (tmp_path / "without-namespace").mkdir()
    assert [reserve_user_ids(tmp_path, uid) for uid in "aba"] == [196608, 262144, 196608]
    with pytest.raises(ConfigError, match="other pods use all 2 ranges"):
        reserve_user_ids(tmp_path, "c")
    shutil.rmtree(tmp_path / "a")
    assert reserve_user_ids(tmp_path, "c") == 196608
    (tmp_path / "b" / "userns").write_text("")  # after a power loss
    assert reserve_user_ids(tmp_path, "b") == 262144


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
