"""systemd stops our units in the right order."""

import pytest

from tests.support.deploys.units import render_unit


@pytest.mark.parametrize(
    ("unit", "needs"),
    [
        ("kubelet", {"containerd", "cri-dockerd", "kube-apiserver", "apiserver-balancer"}),
        ("kube-controller-manager", {"kube-apiserver"}),
        ("kube-scheduler", {"kube-apiserver"}),
        ("kube-apiserver", {"etcd"}),
    ],
)
def test_a_service_stops_before_those_that_it_needs(unit: str, needs: set[str]) -> None:
    """At a shutdown, the kubelet reports the pods that have ended, and the leaders release their leases."""
    text = render_unit(unit)
    (after,) = [line.removeprefix("After=").split() for line in text.splitlines() if line.startswith("After=")]
    assert {f"{need}.service" for need in needs} <= set(after)
