"""Counts the instructions for a sample of the hostile tenant's requests. `make soak` measures all of them."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import AsyncExitStack
from itertools import combinations
from typing import Any
from urllib.parse import parse_qs

import pytest

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.verbs import object_decoder
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.checks.instructions import count_instructions
from tests.support.cluster.apiserver.fixtures import serving
from tests.support.effort import choose
from tests.support.faults.virtual import VirtualLoop, virtual_env
from tests.support.tenant.cases import Answer, Case, Send, find_faults, select_once
from tests.support.tenant.namespace import TENANT, prepare
from tests.support.tenant.objects import ObjectCase, generate_object_cases
from tests.support.tenant.parameters import generate_parameter_cases
from tests.support.tenant.subresources import BodyCase, generate_body_cases

Tenant = tuple[Send, dict[str, Case]]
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
    "create serviceaccounts/token spec.audiences (distinct)",
    "create pods/eviction metadata.labels (distinct)",
    "update deployments.apps/scale metadata.annotations (distinct)",
    "deletecollection configmaps preconditions.uid (a)",
    "create selfsubjectaccessreviews.authorization.k8s.io spec.resourceAttributes.fieldSelector.requirements (distinct)",
    "list pods labelSelector (one key)",
    "list pods fieldSelector (terms)",
    "get pods accept (types)",
)
NUMBERS = (
    "list pods limit",
    "list pods timeoutSeconds",
    "delete pods gracePeriodSeconds",
    "get pods/log tailLines",
)


@pytest.fixture(scope="module")
def tenant() -> Iterator[Tenant]:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        stack = AsyncExitStack()
        api = runner.run(stack.enter_async_context(serving(virtual_env(0))))

        def send(
            method: str, target: str, headers: Mapping[str, str], body: bytes = b"", *, is_admin: bool = False
        ) -> Answer:
            (path, _, query), responses = target.partition("?"), list[Any]()
            request = Request(
                method, path, parse_qs(query), headers, body, direct_user=LOOPBACK if is_admin else TENANT
            )

            def run() -> None:
                responses.append(runner.run(api.server.handle(request)))

            cost = count_instructions(run) if not is_admin else (run() or 0)
            runner.run(asyncio.sleep(0.1))  # in virtual time: the caches receive the write
            return Answer(responses[0].status, responses[0].body, cost)

        rights = prepare(send)
        cases: list[Case] = [
            *generate_object_cases(rights),
            *generate_body_cases(rights),
            *generate_parameter_cases(rights),
        ]
        yield send, {str(case): case for case in cases}
        runner.run(stack.aclose())


def find_case_faults(tenant: Tenant, name: str) -> dict[str, str]:
    send, cases = tenant

    def send_unmeasured(
        method: str, target: str, headers: Mapping[str, str], body: bytes = b"", *, is_admin: bool = False
    ) -> Answer:
        return send(method, target, headers, body, is_admin=True)

    cases[name].play(0, send_unmeasured)  # schemas are compiled at their first use, which would hide the growth
    small, large = (cases[name].play(size_bytes, send) for size_bytes in (SMALL_BYTES, 4 * SMALL_BYTES))
    assert len(large) == (4 if isinstance(cases[name], ObjectCase) else 1)
    assert all(answer.status not in (403, 404) for answer in large.values())
    return find_faults(small, large)


@pytest.mark.parametrize("name", choose(SAMPLE[::4], search=SAMPLE))
def test_the_work_grows_in_proportion_to_the_request(tenant: Tenant, name: str) -> None:
    assert find_case_faults(tenant, name) == {}


@pytest.mark.parametrize("shape", ["digits", "other digits"])
@pytest.mark.parametrize("name", NUMBERS)
def test_a_text_that_only_resembles_a_number_is_a_bad_request(tenant: Tenant, name: str, shape: str) -> None:
    send, cases = tenant
    assert cases[f"{name} ({shape})"].play(4400, send)["request"].status == 400


def test_a_quadratic_validation_is_found(tenant: Tenant, monkeypatch: pytest.MonkeyPatch) -> None:
    def compare_all(_: object, obj: Any, __: object) -> list[Any]:
        keys = obj.get("data") or ()
        return [one for one in keys for other in keys if one is not other and one == other]

    monkeypatch.setattr(object_decoder, "validate_create", compare_all)
    assert any(step.startswith("create") for step in find_case_faults(tenant, "ConfigMap data (distinct)"))


def test_the_cases_contain_each_pair_of_choices_and_the_kinds_of_edit(tenant: Tenant) -> None:
    cases = select_once(case for case in tenant[1].values() if isinstance(case, ObjectCase))
    choices = [(case.place.shape, case.encoding, case.change, case.format) for case in cases]
    for one, other in combinations(range(4), 2):
        pairs = {(choice[one], choice[other]) for choice in choices}
        assert len(pairs) == len({pair[0] for pair in pairs}) * len({pair[1] for pair in pairs})
    kinds = {case.kind for case in cases}
    assert {"Pod", "Secret", "Ingress", "ResourceClaim", "Lease"} <= kinds and "Role" not in kinds


def test_the_cases_contain_the_other_bodies_that_edit_can_send(tenant: Tenant) -> None:
    bodies = {case.place.base["kind"] for case in tenant[1].values() if isinstance(case, BodyCase)}
    reviews = {"SelfSubjectAccessReview", "SelfSubjectRulesReview", "SelfSubjectReview"}
    assert bodies == {"DeleteOptions", "Eviction", "Scale", "TokenRequest", *reviews}
