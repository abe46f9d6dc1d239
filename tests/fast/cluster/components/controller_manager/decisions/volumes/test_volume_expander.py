"""A claim of the class local-path can grow."""

from datetime import UTC, datetime

import pytest

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, PROVISIONED_BY
from k8sfromscratch.components.controller_manager.decisions.volumes.volume_expander import plan
from k8sfromscratch.core.volumes import expansion

CLAIM = {
    "metadata": {"name": "db"},
    "spec": {"resources": {"requests": {"storage": "2Gi"}}},
    "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}},
}


@pytest.mark.parametrize(("path", "needs_node"), [("/var/lib/v", True), ("/simulated/v", False)])
def test_the_volume_gets_the_capacity_and_then_its_node_extends_it(path, needs_node):
    metadata = {"name": "v", "annotations": {PROVISIONED_BY: LOCAL_PROVISIONER}}
    volume = {"metadata": metadata, "spec": {"capacity": {"storage": "1Gi"}, "local": {"path": path}}}
    (update,) = plan(CLAIM, volume, datetime(2027, 1, 1, tzinfo=UTC)).steps
    claim = update.then(update.object).object
    assert update.object["spec"]["capacity"] == {"storage": "2Gi"}
    assert expansion.needs_node(claim, update.object) == needs_node
    assert not expansion.needs_controller(claim)
