"""Counts the instructions for a sample of the hostile tenant's requests. `make soak` measures all of them."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import AsyncExitStack
from itertools import combinations
from typing import Any

import pytest

from k8sfromscratch.components.apiserver.verbs import object_decoder
from k8sfromscratch.core.apiserver.authz.types import LOOPBACK
from tests.components.apiserver.conftest import serving
from tests.support.checks.instructions import count_instructions
from tests.support.faults import hostile_tenant
from tests.support.faults.hostile_tenant import TENANT, Answer, Case, Send, find_faults, play
from tests.support.faults.virtual import VirtualLoop, virtual_env

Tenant = tuple[Send, list[Case]]
SMALL_BYTES = 1000
SAMPLE = (
    "ConfigMap data (distinct)",
    "ConfigMap metadata.finalizers (distinct)",
    "Pod spec.containers.0.env (distinct)",
    "Pod spec.containers.0.ports (equal)",
    "Pod spec.volumes (together)",
    "Deployment spec.template.spec.volumes (invalid)",
    "Deployment spec.template.spec.tolerations (distinct)",
    "Service spec.ports (distinct)",
    "Job metadata.ownerReferences (distinct)",
    "CronJob spec.schedule (a./$()",
)


@pytest.fixture(scope="module")
def tenant() -> Iterator[Tenant]:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        stack = AsyncExitStack()
        api = runner.run(stack.enter_async_context(serving(virtual_env(0))))

        def send(method: str, path: str, headers: Mapping[str, str], body: bytes, is_admin: bool) -> Answer:
            user, responses = LOOPBACK if is_admin else TENANT, list[Any]()

            def request() -> None:
                sent = api.request(method, path, body, user=user, headers=dict(headers), fieldManager="tenant")
                responses.append(runner.run(sent))

            cost = (request() or 0) if is_admin else count_instructions(request)
            runner.run(asyncio.sleep(0.1))  # in virtual time: the caches receive the write
            return Answer(responses[0].status, responses[0].body, cost)

        yield send, list(hostile_tenant.generate_cases(hostile_tenant.prepare(send)))
        runner.run(stack.aclose())


def find_case_faults(tenant: Tenant, name: str) -> dict[str, str]:
    send, cases = tenant
    case = next(case for case in cases if str(case) == name)
    # Schemas are compiled at their first use, which would hide the growth.
    play(case, 0, lambda method, path, headers, body, _: send(method, path, headers, body, True))
    small, large = (play(case, size_bytes, send) for size_bytes in (SMALL_BYTES, 4 * SMALL_BYTES))
    assert len(large) == 4 and all(answer.status != 403 for answer in large.values())
    return find_faults(small, large)


@pytest.mark.parametrize("name", SAMPLE)
def test_the_work_grows_in_proportion_to_the_request(tenant: Tenant, name: str) -> None:
    assert find_case_faults(tenant, name) == {}


def test_a_quadratic_validation_is_found(tenant: Tenant, monkeypatch: pytest.MonkeyPatch) -> None:
    def compare_all(_: object, obj: Any, __: object) -> list[Any]:
        keys = obj.get("data") or ()
        return [one for one in keys for other in keys if one is not other and one == other]

    monkeypatch.setattr(object_decoder, "validate_create", compare_all)
    assert "create" in find_case_faults(tenant, "ConfigMap data (distinct)")


def test_the_cases_contain_each_pair_of_choices_and_the_kinds_of_edit(tenant: Tenant) -> None:
    _, cases = tenant
    for one, other in combinations(("shape", "encoding", "change", "format"), 2):
        pairs = {(getattr(case, one), getattr(case, other)) for case in cases}
        assert len(pairs) == len({pair[0] for pair in pairs}) * len({pair[1] for pair in pairs})
    kinds = {case.kind for case in cases}
    assert {"Pod", "Secret", "Ingress", "ResourceClaim", "Lease"} <= kinds and "Role" not in kinds
