"""A pod's status shows what a driver says about the health of its devices."""

import pytest

from k8sfromscratch.components.kubelet.dra.drivers import describe_report
from k8sfromscratch.node_interfaces.dra.messages import health_messages


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("", {}),
        ("45°C", {"message": "45°C"}),
        ("°" * 512, {"message": "°" * 512}),
        ("°" * 513, {"message": "°" * 510 + "..."}),
    ],
    ids=["none", "short", "longest", "too long"],
)
def test_a_message_has_at_most_1024_bytes(message, shown):
    report = health_messages.DeviceHealth(health=health_messages.UNHEALTHY, message=message)
    assert describe_report(report) == {"health": "Unhealthy", **shown}
