"""Tests the audit log: the contents for each level and stage, and the rotation of its files."""

import asyncio
import stat
import threading
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import orjson
import pytest
import yaml

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.budget import Account
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.components.apiserver.audit import record
from k8sfromscratch.components.apiserver.audit.auditor import Auditor, auditor_from_flags
from k8sfromscratch.components.apiserver.audit.decisions.event import list_source_ips
from k8sfromscratch.components.apiserver.audit.log_file import MB, LogFile, surplus
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.audit import flags
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.virtual import run_virtual

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
ANN = UserInfo("ann", ("system:masters",), "7", {"reason": ("drill",)})


def events(directory: Path, **wanted: str) -> list[dict[str, Any]]:
    """Returns the events of requests by the user ann."""
    found = [orjson.loads(line) for line in (directory / "audit.log").read_bytes().splitlines()]
    return [
        event
        for event in found
        if event["user"].get("username") == "ann" and all(event[key] == value for key, value in wanted.items())
    ]


@pytest.fixture
def audited(api_server: ServeApi, tmp_path: Path) -> Callable[..., None]:
    """Runs a test with an apiserver that has these audit rules."""

    def run(test: Callable[[Any], Any], *rules: dict[str, Any]) -> None:
        async def main(env: Env) -> None:
            async with api_server(env, auditor=auditor_from_flags(flags(tmp_path, *rules), env)) as api:
                await test(api)
            await api.server.auditor.close()

        run_virtual(main)

    return run


def test_level_metadata_logs_upstreams_fields_without_objects(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        headers = {"user-agent": "kubectl/v1", "x-forwarded-for": "192.0.2.7", "audit-id": "one"}
        response = await api.request("POST", CONFIG_MAPS, api.config_map("a", secret="word"), user=ANN, headers=headers)
        assert response.headers["Audit-Id"] == "one"

    audited(test, {"level": "Metadata"})
    received, complete = events(tmp_path)
    assert (received["stage"], complete["stage"]) == ("RequestReceived", "ResponseComplete")
    for changing in ("requestReceivedTimestamp", "stageTimestamp"):
        assert datetime.fromisoformat(complete.pop(changing)).tzinfo is not None
    assert complete == {
        "kind": "Event",
        "apiVersion": "audit.k8s.io/v1",
        "level": "Metadata",
        "auditID": "one",
        "stage": "ResponseComplete",
        "requestURI": CONFIG_MAPS,
        "verb": "create",
        "user": {"username": "ann", "uid": "7", "groups": ["system:masters"], "extra": {"reason": ["drill"]}},
        "sourceIPs": ["192.0.2.7"],
        "userAgent": "kubectl/v1",
        "objectRef": {"resource": "configmaps", "namespace": "default", "name": "a", "apiVersion": "v1"},
        "responseStatus": {"metadata": {}, "code": 201},
        "annotations": {
            "authorization.k8s.io/decision": "allow",
            "authorization.k8s.io/reason": complete["annotations"]["authorization.k8s.io/reason"],
        },
    }


def test_a_response_in_pieces_is_logged_as_truncated(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        for name in "abc":
            await api.json("POST", CONFIG_MAPS, api.config_map(name, a="x" * 600_000), status=201)
        account = Account(Shared(api.server.handle, 0).budgets, "", pytest.fail)
        response = await api.server.handle(Request("GET", CONFIG_MAPS, direct_user=ANN, account=account))
        assert isinstance(response, Response) and not isinstance(response.body, bytes)
        assert len([chunk async for chunk in response.body]) > 1

    audited(test, {"level": "RequestResponse", "users": ["ann"]})
    (event,) = events(tmp_path, stage="ResponseComplete")
    assert event["annotations"]["audit.k8s.io/truncated"] == "true" and event["responseStatus"]["code"] == 200


def test_higher_levels_log_objects(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", b="c"), status=201, user=ANN)
        patch = {"content-type": "application/merge-patch+json"}
        await api.json("PATCH", f"{CONFIG_MAPS}/a", {"data": {"b": "d"}}, status=200, user=ANN, headers=patch)
        await api.json("GET", CONFIG_MAPS, status=200, user=ANN)
        await api.json("DELETE", f"{CONFIG_MAPS}/none", status=404, user=ANN)

    audited(
        test,
        {"level": "Request", "verbs": ["create"]},
        {"level": "RequestResponse", "omitManagedFields": True, "omitStages": ["RequestReceived"]},
    )
    (create,) = events(tmp_path, verb="create", stage="ResponseComplete")
    assert create["requestObject"]["data"] == {"b": "c"}
    assert "responseObject" not in create
    (patch,) = events(tmp_path, verb="patch")
    assert patch["requestObject"] == {"data": {"b": "d"}}
    assert patch["responseObject"]["data"] == {"b": "d"}
    assert "managedFields" not in patch["responseObject"]["metadata"]
    (listed,) = events(tmp_path, verb="list")
    assert all("managedFields" not in item["metadata"] for item in listed["responseObject"]["items"])
    (deleted,) = events(tmp_path, verb="delete")
    assert deleted["responseStatus"] == {
        "metadata": {},
        "status": "Failure",
        "message": 'configmaps "none" not found',
        "reason": "NotFound",
        "details": {"name": "none", "kind": "configmaps"},
        "code": 404,
    }


def test_a_watch_has_a_start_and_an_end(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        response = await api.request("GET", CONFIG_MAPS, watch="true", user=ANN)
        assert [event["stage"] for event in events(tmp_path)] == ["RequestReceived", "ResponseStarted"]
        await response.body.aclose()  # the client disconnected without reading anything
        assert [event["stage"] for event in events(tmp_path)] == [
            "RequestReceived",
            "ResponseStarted",
            "ResponseComplete",
        ]

    audited(test, {"level": "RequestResponse"})


def test_impersonated_requests_are_logged_with_both_users(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        assert (await api.request("GET", CONFIG_MAPS, user=ANN, headers={"impersonate-user": "bob"})).status == 403

    audited(test, {"level": "Metadata"})
    (event,) = events(tmp_path, stage="ResponseComplete")
    assert event["impersonatedUser"] == {"username": "bob", "groups": ["system:authenticated"]}
    assert event["annotations"]["authorization.k8s.io/decision"] == "forbid"


def test_a_request_without_an_identity_is_logged(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        request = Request("GET", CONFIG_MAPS, headers={"authorization": "Bearer wrong"}, remote="192.0.2.1")
        assert (await api.server.handle(request)).status == 401

    audited(test, {"level": "Metadata"})
    (event,) = [
        found
        for line in (tmp_path / "audit.log").read_bytes().splitlines()
        if not (found := orjson.loads(line))["user"]
    ]
    assert event["responseStatus"] == {
        "metadata": {},
        "status": "Failure",
        "message": "Authentication failed, attempted: bearer",
        "code": 401,
    }
    assert (event["stage"], event["sourceIPs"]) == ("ResponseStarted", ["192.0.2.1"])


class Ticking:
    """A clock that advances by a second with each call."""

    moment = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)

    def now(self) -> datetime:
        self.moment += timedelta(seconds=1)
        return self.moment

    def monotonic(self) -> float:
        return 0.0


def test_workers_share_the_log_and_its_rotation(tmp_path: Path) -> None:
    clock = Ticking()
    logs = [LogFile(str(tmp_path / "audit.log"), clock, size_max_mb=1) for _ in range(2)]
    for number in range(7):
        logs[number % 2].write(b"%d" % number + b"." * (MB // 4))
    for log in logs:
        asyncio.run(log.close())
    files = [path.read_bytes().replace(b".", b"").split() for path in sorted(tmp_path.iterdir())]
    assert files == [[b"0", b"1", b"2"], [b"3", b"4", b"5"], [b"6"]]


def test_the_log_is_rotated_by_size_and_readable_by_its_owner_only(tmp_path: Path) -> None:
    log = LogFile(str(tmp_path / "audit.log"), Ticking(), size_max_mb=1, backups_max=2)
    for number in range(5):
        log.write(b"%d" % number + b"." * (MB // 2))
    asyncio.run(log.close())
    files = sorted(tmp_path.iterdir())
    assert [path.read_bytes()[:1] for path in files] == [b"2", b"3", b"4"]
    assert files[0].name.startswith("audit-2026-01-02T03-04-")
    assert {stat.S_IMODE(path.stat().st_mode) for path in files} == {0o600}


def test_only_old_backups_are_deleted() -> None:
    names = [
        "audit-2026-01-01T00-00-00.000.log",
        "audit-2026-01-09T00-00-00.000.log",
        "audit-policy.log",
        "audit-2026-01-01T00-00-00.000.log.gz",
    ]
    now = datetime(2026, 1, 10, tzinfo=UTC)
    found = surplus([Path(name) for name in names], Path("audit.log"), now, timedelta(days=3), 0)
    assert found == [Path(names[0])]


def test_a_webhook_receives_lists_of_events(tmp_path: Path, api_server: ServeApi) -> None:
    received: list[dict[str, Any]] = []

    async def handle(request: Request) -> Response:
        assert (request.method, request.path) == ("POST", "/audit")
        received.append(orjson.loads(await request.read_body()))
        return Response(200, b"{}")

    async def main() -> None:
        env = Env()
        server = await serve(handle, host="127.0.0.1", port=0)
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{server.port}/audit"}}],
        }
        (tmp_path / "webhook.yaml").write_text(yaml.safe_dump(config))
        wanted = flags(
            tmp_path,
            {"level": "Metadata", "users": ["ann"]},
            audit_log_path="",
            audit_webhook_config_file=str(tmp_path / "webhook.yaml"),
        )
        async with api_server(env, auditor=auditor_from_flags(wanted, env)) as api:
            await Client(DirectTransport(api.server.handle, ANN)).raw("GET", "/version")
        auditor: Auditor = api.server.auditor
        await auditor.close()
        await server.close()

    asyncio.run(main())
    (batch,) = received
    assert (batch["kind"], batch["apiVersion"]) == ("EventList", "audit.k8s.io/v1")
    assert [event["stage"] for event in batch["items"]] == ["RequestReceived", "ResponseComplete"]


def test_policies_write_annotations_and_failures_to_the_log(audited: Callable[..., None], tmp_path: Path) -> None:
    registration = "/apis/admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "validations": [{"expression": "true"}, {"expression": "object.data.size() < 2", "message": "too many keys"}],
        "auditAnnotations": [
            {"key": "keys", "valueExpression": "params.data.text + ': ' + string(object.data.size()) + ' '"},
            {"key": "none", "valueExpression": "null"},
            {"key": "empty", "valueExpression": "''"},
            {"key": "broken", "valueExpression": "string(object.data.broken)"},
        ],
    }

    async def test(api: Api) -> None:
        for name in ("one", "two", "too"):
            await api.json("POST", CONFIG_MAPS, api.config_map(name, text=name[:2]), status=201)
        await api.json(
            "POST", f"{registration}/validatingadmissionpolicies", {"metadata": {"name": "p"}, "spec": spec}, status=201
        )
        for name, action in (("one", "Audit"), ("two", "Warn"), ("too", "Warn")):
            reference = {"name": name, "namespace": "default", "parameterNotFoundAction": "Deny"}
            binding = {"policyName": "p", "validationActions": [action], "paramRef": reference}
            await api.json(
                "POST",
                f"{registration}/validatingadmissionpolicybindings",
                {"metadata": {"name": name}, "spec": binding},
                status=201,
            )
        await api.server.feed.caught_up()
        await api.json("POST", CONFIG_MAPS, api.config_map("a", broken="", k="v"), user=ANN, status=201)
        rejected = await api.json("POST", CONFIG_MAPS, api.config_map("b", k="v"), user=ANN, status=422)
        assert rejected["message"].endswith("resulted in error: no such key: broken")

    audited(test, {"level": "Metadata"})
    complete, rejected = events(tmp_path, stage="ResponseComplete")
    annotations = complete["annotations"]
    failures = orjson.loads(annotations.pop("validation.policy.admission.k8s.io/validation_failure"))
    assert failures == [
        {
            "message": "too many keys",
            "policy": "p",
            "binding": "one",
            "expressionIndex": 1,
            "validationActions": ["Audit"],
        }
    ]
    assert {key: value for key, value in annotations.items() if key.startswith("p/")} == {
        "p/keys": "on: 2, to: 2, tw: 2"
    }
    assert rejected["annotations"]["p/keys"] == "on: 1, to: 1, tw: 1"


def test_violations_of_pod_security_standards_are_in_the_log(audited: Callable[..., None], tmp_path: Path) -> None:
    prefix = "pod-security.kubernetes.io"
    pod = {
        "metadata": {"name": "p"},
        "spec": {"hostPID": True, "containers": [{"name": "c", "image": "i"}], "serviceAccountName": "default"},
    }

    async def test(api: Api) -> None:
        namespace = {"metadata": {"name": "n", "labels": {f"{prefix}/audit": "baseline"}}}
        await api.json("POST", "/api/v1/namespaces", namespace, status=201)
        await api.json("POST", "/api/v1/namespaces/n/serviceaccounts", {"metadata": {"name": "default"}}, status=201)
        await api.server.feed.caught_up()
        await api.json("POST", "/api/v1/namespaces/n/pods", pod, user=ANN, status=201)

    audited(test, {"level": "Metadata"})
    (complete,) = events(tmp_path, stage="ResponseComplete")
    assert {key: value for key, value in complete["annotations"].items() if key.startswith(prefix)} == {
        f"{prefix}/enforce-policy": "privileged:latest",
        f"{prefix}/audit-violations": 'would violate PodSecurity "baseline:latest": host namespaces (hostPID=true)',
    }


def test_a_large_body_is_not_decoded_on_the_event_loop(api_server: ServeApi, tmp_path: Path, monkeypatch) -> None:
    threads, decode = [], record._decode_body

    async def main() -> None:
        async with api_server(
            Env(), auditor=auditor_from_flags(flags(tmp_path, {"level": "Request", "users": ["ann"]}), Env())
        ) as api:
            await api.json("POST", CONFIG_MAPS, api.config_map("a", b="c" * 100_000), status=201, user=ANN)
        await api.server.auditor.close()

    monkeypatch.setattr(record, "_decode_body", lambda sent: threads.append(threading.get_ident()) or decode(sent))
    asyncio.run(main())
    assert len(threads) == 1 and threading.get_ident() not in threads
    assert len(events(tmp_path)[-1]["requestObject"]["data"]["b"]) == 100_000


def test_a_write_is_logged_if_its_client_leaves(audited: Callable[..., None], tmp_path: Path, monkeypatch) -> None:
    async def test(api: Api) -> None:
        write = api.storage.txn

        async def answer_late(*arguments: Any, **options: Any) -> Any:
            return await asyncio.sleep(5, await write(*arguments, **options))

        monkeypatch.setattr(api.storage, "txn", answer_late)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(api.request("POST", CONFIG_MAPS, api.config_map("a"), user=ANN), 1)
        await api.json("GET", f"{CONFIG_MAPS}/a", status=200)

    audited(test, {"level": "Metadata"})
    assert [event["objectRef"]["name"] for event in events(tmp_path, stage="ResponseComplete")] == ["a"]


def test_only_the_last_forwarded_addresses_are_recorded() -> None:
    addresses = [f"192.0.2.{number}" for number in range(100)]
    assert list_source_ips({"x-forwarded-for": ", ".join(addresses)}, "127.0.0.1") == [*addresses[-32:], "127.0.0.1"]


def test_a_rejected_value_of_a_megabyte_does_not_reach_the_log(audited: Callable[..., None], tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a" * MB), status=422, user=ANN)

    audited(test, {"level": "Metadata"})
    (event,) = events(tmp_path, stage="ResponseComplete")
    assert len(str(event)) < 10_000 and event["responseStatus"]["reason"] == "Invalid"


def test_a_request_is_logged_if_its_client_leaves_while_the_error_is_encoded(
    audited: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(api: Api) -> None:
        with monkeypatch.context() as patching, pytest.raises(TimeoutError):
            patching.setattr(responses, "run_sized", lambda *arguments: asyncio.Event().wait())
            await asyncio.wait_for(api.request("GET", f"{CONFIG_MAPS}/missing", user=ANN), 1)

    audited(test, {"level": "Metadata"})
    assert [event["stage"] for event in events(tmp_path)] == ["RequestReceived", "ResponseComplete"]
