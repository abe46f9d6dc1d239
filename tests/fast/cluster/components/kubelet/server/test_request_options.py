"""The times in requests for logs."""

from types import SimpleNamespace
from typing import cast

import pytest

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.kubelet.server.request_options import log_options


def build_request(**query: str) -> Request:
    return cast(Request, SimpleNamespace(arg=lambda name, default="": query.get(name, default)))


@pytest.mark.parametrize("text", ["2026-01-02T03:04:05", "2026-01-02", "yesterday"])
def test_a_time_without_a_zone_is_rejected(text: str) -> None:
    with pytest.raises(BadRequest, match="sinceTime"):
        log_options(build_request(sinceTime=text), Env())


def test_any_age_is_accepted() -> None:
    since = log_options(build_request(sinceSeconds=str(10**15)), Env()).since
    assert since is not None and since.year <= 1970
