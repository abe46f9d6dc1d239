"""The part that decides about a request and the part that serves it read it in the same way."""

import asyncio
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import orjson
import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import ApiError, Forbidden
from k8sfromscratch.client.delegated_access import DelegatedAccess
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.budget import Account, Budget
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.nodes.metrics_api import MetricsApi
from k8sfromscratch.components.kubelet.server.authentication import AccessControl
from k8sfromscratch.components.kubelet.server.http_api import KubeletApi
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.telemetry.metrics import objects
from tests.support.cluster.apiserver.fixtures import serving
from tests.support.faults.virtual import run_virtual

PODS = "/api/v1/namespaces/default/pods"


@pytest.mark.parametrize(
    ("right", "path", "status"),
    [
        ("metrics", "/metrics", 200),
        ("metrics", "/metrics/../pods", 403),
        ("metrics", "/configz", 403),
        ("log", "/logs/../configz", 403),
        ("log", "/containerLogs/a/b/c", 403),
        ("pods", "/exec/a/b/c", 403),
        ("configz", "/configz/", 200),
        ("proxy", "/configz", 200),
        ("proxy", "/metrics", 403),
        ("proxy", "/configz/more", 404),
        ("proxy", "//configz", 404),
        ("proxy", "/exec/a//c", 404),
    ],
)
def test_the_kubelet_serves_only_its_routes_with_their_rights(right: str, path: str, status: int) -> None:
    class Gate:
        async def check(self, request: Request, subresources: Sequence[str]) -> None:
            if right not in subresources:
                raise Forbidden("no right")

    parts: Any = (None, None, None, Gate(), Env(), CollectorRegistry(), {}, None)
    assert getattr(asyncio.run(KubeletApi(*parts).handle(Request("GET", path))), "status", 0) == status


def test_the_accounts_of_a_namespace_share_their_part_of_the_kubelets_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    users = [UserInfo(f"system:serviceaccount:{name}") for name in ("a:first", "a:second", "b:first")]
    monkeypatch.setattr(DelegatedAccess, "authenticate", AsyncMock(side_effect=users))
    control, owners = AccessControl(Mock(), Env(), "node", webhook=False, tokens=True), []
    for _ in users:
        account = Account({"strangers": Budget(), "users": Budget()}, "192.0.2.1", Mock())
        asyncio.run(control.check(Request("GET", "/pods", account=account), ["pods"]))
        owners.append(account.owner)
    assert owners[0] == owners[1] != owners[2]


def test_the_metrics_api_serves_only_the_authorized_name_and_verb(monkeypatch: pytest.MonkeyPatch) -> None:
    async def read_usage() -> Any:
        return SimpleNamespace(nodes={"a": None, "b": None})

    monkeypatch.setattr(objects, "build_node_metrics", lambda node, *_: node["metadata"]["name"])

    async def main(env: Env) -> None:
        async with serving(env) as api:
            for name in "ab":
                await api.json("POST", "/api/v1/nodes", {"metadata": {"name": name}}, status=201)
            handle, path = MetricsApi(api.client, read_usage).handle, "/apis/metrics.k8s.io/v1beta1/nodes"
            body = (await handle(Request("GET", path, {"fieldSelector": ["metadata.name=a"]}))).body
            assert isinstance(body, bytes) and orjson.loads(body)["items"] == ["a"]
            with pytest.raises(ApiError, match="only get and list"):
                await handle(Request("GET", path, {"watch": ["yes"]}))

    run_virtual(main)


def test_admission_sees_the_kind_and_the_options_that_the_verb_uses(monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []

    async def reject(request: Any) -> None:
        seen.append(request.obj)
        raise Forbidden("seen")

    async def main(env: Env) -> None:
        async with serving(env) as api:
            await api.json("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
            pod = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
            await api.json("POST", PODS, pod, status=201)
            monkeypatch.setattr(api.server.admission, "mutate", reject)
            upgrade = {"connection": "Upgrade", "upgrade": "SPDY/3.1"}
            await api.json("POST", f"{PODS}/a/exec", headers=upgrade, stdin="True", kind="Other", status=403)
            await api.json("POST", f"{PODS}/a/eviction", {"kind": "", "metadata": {"name": "a"}}, status=403)
            monkeypatch.undo()
        assert seen[0] == {"kind": "PodExecOptions", "apiVersion": "v1", "stdin": True}
        assert seen[1]["kind"] == "Eviction"

    run_virtual(main)
