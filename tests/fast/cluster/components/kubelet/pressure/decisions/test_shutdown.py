"""The order in which pods end before their node stops."""

import pytest

from k8sfromscratch.components.kubelet.pressure.decisions.shutdown import ShutdownPeriods, find_phases


def test_critical_pods_end_last():
    pods = {
        "web": {"metadata": {}, "spec": {}},
        "dns": {"metadata": {}, "spec": {"priority": 2_000_000_000}},
        "static": {"metadata": {"annotations": {"kubernetes.io/config.source": "file"}}, "spec": {}},
    }
    assert find_phases(pods, ShutdownPeriods(30, 10)) == [(["web"], 20), (["dns", "static"], 10)]
    assert find_phases({}, ShutdownPeriods(30, 10)) == []


def test_critical_pods_have_only_a_part_of_the_time():
    with pytest.raises(ValueError, match="--shutdown-grace-period-critical-pods is longer"):
        ShutdownPeriods(10, 11)
