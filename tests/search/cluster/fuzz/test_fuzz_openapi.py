"""Sends valid and invalid requests, which Schemathesis generates from the served OpenAPI documents.

No response can be a 5xx or a traceback.

Schemathesis needs seconds to prepare requests with a pod template. By default, the test therefore uses only each
FRACTION-th operation. KFS_FUZZ=all uses all operations and more examples.
"""

import os
import random
import warnings
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, seed, settings

from tests.support.programs.kfs_process import Up, kfs_up

ALL = os.environ.get("KFS_FUZZ") == "all"
FRACTION = 1 if ALL else 7
EXAMPLES = 20 if ALL else 4

_GROUPS = [
    "api/v1",
    "apis/apps/v1",
    "apis/batch/v1",
    "apis/networking.k8s.io/v1",
    "apis/rbac.authorization.k8s.io/v1",
    "apis/autoscaling/v2",
]
_GROUPS += [
    "apis/apiextensions.k8s.io/v1",
    "apis/authorization.k8s.io/v1",
    "apis/coordination.k8s.io/v1",
    "apis/discovery.k8s.io/v1",
    "apis/policy/v1",
]
_GROUPS += [
    "apis/storage.k8s.io/v1",
    "apis/admissionregistration.k8s.io/v1",
    "apis/certificates.k8s.io/v1",
    "apis/scheduling.k8s.io/v1",
]
_GROUPS += [
    "apis/apiregistration.k8s.io/v1",
    "apis/events.k8s.io/v1",
    "apis/flowcontrol.apiserver.k8s.io/v1",
    "apis/node.k8s.io/v1",
]
# Requests that do not end, or that change the cluster for the other requests.
_SKIPPED_PATHS = ("/exec", "/attach", "/portforward", "/proxy", "/log", "/watch/")


@pytest.fixture(scope="module")
def up(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Up]:
    with kfs_up(tmp_path_factory.mktemp("home"), "--nodes", "0") as running:
        yield running


@pytest.fixture(scope="module")
def session(up: Up, tmp_path_factory: pytest.TempPathFactory) -> Iterator[requests.Session]:
    authority: Path = tmp_path_factory.mktemp("ca") / "ca.crt"
    authority.write_bytes(up.certificate_authority)
    with requests.Session() as made:
        made.trust_env, made.verify = False, str(authority)
        made.headers["Authorization"] = f"Bearer {up.token}"
        yield made


def _operations(document: Any) -> list[Any]:
    schema = schemathesis.openapi.from_dict(document)
    return [
        each.ok() for each in schema.get_all_operations() if not any(part in each.ok().path for part in _SKIPPED_PATHS)
    ]


def _check_response(answer: requests.Response) -> None:
    about = (
        f"{answer.request.method} {answer.request.path_url} {answer.request.body!r}: {answer.status_code}"
        f" {answer.text[:500]}"
    )
    # In upstream too, a request for a future resourceVersion times out with 504.
    assert answer.status_code < 500 or answer.status_code == 504, about
    if answer.status_code >= 400:
        said = answer.json()
        assert (said["kind"], said["status"], said["code"]) == ("Status", "Failure", answer.status_code), about
        assert said["reason"] and said["message"], about


@pytest.mark.timeout(1800 if ALL else 600)
@pytest.mark.parametrize("group", _GROUPS)
def test_no_request_causes_an_internal_error(up: Up, session: requests.Session, group: str) -> None:
    document = session.get(f"{up.server}/openapi/v3/{group}").json()
    codes: Counter[int] = Counter()
    operations = _operations(document)
    for operation in operations[:: FRACTION if len(operations) > FRACTION else 1]:
        for mode in (schemathesis.GenerationMode.POSITIVE, schemathesis.GenerationMode.NEGATIVE):
            _send(session, up.server, operation, mode, codes)
    assert sum(codes.values()) > 0 and set(codes) - {404}, codes


def _send(
    session: requests.Session, server: str, operation: Any, mode: schemathesis.GenerationMode, codes: "Counter[int]"
) -> None:
    where = random.Random(f"{operation.method} {operation.path}")

    @seed(1)
    @settings(
        max_examples=EXAMPLES,
        deadline=None,
        database=None,
        suppress_health_check=list(HealthCheck),
        phases=[Phase.generate],
    )
    @given(case=operation.as_strategy(generation_mode=mode))
    def sent(case: Any) -> None:
        parameters = case.path_parameters or {}
        if "namespace" in parameters and where.random() < 0.9:
            parameters["namespace"] = "default"
        request = case.as_transport_kwargs(base_url=server)
        for name in ("cookies", "watch"):
            request.pop(name, None)
        (request.get("params") or {}).pop("watch", None)
        request["headers"] = {**dict(request.get("headers") or {}), "Authorization": session.headers["Authorization"]}
        answer = session.request(timeout=30, **request)
        codes[answer.status_code] += 1
        _check_response(answer)

    with warnings.catch_warnings():
        # Schemathesis warns about patterns that it cannot generate, and about skipped examples.
        warnings.simplefilter("ignore")
        try:
            sent()
        except Exception as error:
            # Operations without parameters and body have no invalid requests.
            if type(error).__name__ != "Unsatisfiable" or mode is schemathesis.GenerationMode.POSITIVE:
                raise
