"""Statuses that must not block their writers. `tests/support/recorded/data/requests/statuses.yaml` compares the rules with upstream."""

import pytest
import yaml

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation import validate_update

ENDED = "containerStatuses: [{name: c, state: {terminated: {reason: %s}}}]"
WAITING = "containerStatuses: [{name: c, state: {waiting: {}}, lastState: {%s}}]"


@pytest.mark.parametrize(
    ("resource", "spec", "stored", "sent"),
    [
        (r.DEPLOYMENTS, "", "readyReplicas: 2", "readyReplicas: 2, observedGeneration: 2"),
        (r.DAEMON_SETS, "", "collisionCount: 0", ""),
        (r.JOBS, "", "conditions: [{type: Failed, status: 'True'}]", "conditions: [{type: Failed, status: 'True'}]"),
        (r.NODES, "", "capacity: {a.io/b: 1500m}", "capacity: {a.io/b: 1500m}, allocatable: {a.io/b: 1500m}"),
        (r.RESOURCE_QUOTAS, "hard: {other: '1'}", "", "hard: {other: '1'}, used: {other: '0'}"),
        (r.PODS, "", "conditions: [{type: a b}]", "conditions: [{type: Ready}, {type: a b}]"),
        (r.PODS, "restartPolicy: Never", ENDED % "ContainerStatusUnknown", WAITING % ""),
        (r.PODS, "restartPolicy: OnFailure", ENDED % "Completed", WAITING % "terminated: {exitCode: 0}"),
    ],
)
def test_the_stored_object_does_not_block_a_status(resource: Resource, spec: str, stored: str, sent: str) -> None:
    metadata = {"name": "a", "resourceVersion": "1", **({"namespace": "a"} if resource.namespaced else {})}
    new, old = (
        {"metadata": metadata, **yaml.safe_load(f"spec: {{{spec}}}\nstatus: {{{status}}}")} for status in (sent, stored)
    )
    assert validate_update(resource, new, old, "status") == []


@pytest.mark.parametrize(
    ("resource", "sent", "field"),
    [
        (r.DEVICE_TAINT_RULES, "conditions: [{type: A}]", "conditions[0].reason"),
        (r.STORAGE_VERSION_MIGRATIONS, "conditions: [{type: A}]", "conditions[0].reason"),
        (r.PODS, "extendedResourceClaimStatus: {resourceClaimName: a}", "extendedResourceClaimStatus.requestMappings"),
    ],
)
def test_statuses_of_later_releases_are_validated(resource: Resource, sent: str, field: str) -> None:
    old = {"metadata": {"name": "a"}, "spec": {}}
    causes = validate_update(resource, {**old, "status": yaml.safe_load(sent)}, old, "status")
    assert f"status.{field}" in [cause.field for cause in causes]
