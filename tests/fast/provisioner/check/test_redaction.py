"""Secrets disappear from text and objects, and the rest stays."""

import base64
import json
from urllib.parse import quote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.common.spellings import list_spellings
from k8sfromscratch.provisioning.support.decisions.redaction import (
    REMOVED,
    redact,
    redact_fields,
    redact_objects,
)

SECRET = b'correct "horse" battery/staple\n'


@pytest.mark.parametrize(
    "spelling",
    [SECRET.decode(), SECRET.decode().strip(), json.dumps(SECRET.decode()), quote(SECRET, safe="")],
)
def test_a_known_value_is_removed(spelling: str) -> None:
    cleaned = redact(f"probe failed: {spelling} (pod web)", list_spellings([SECRET]))
    assert "horse" not in cleaned and cleaned.startswith("probe failed: ") and cleaned.endswith(" (pod web)")


@given(before=st.binary(max_size=5), after=st.binary(max_size=5))
def test_a_known_value_is_removed_from_longer_base64(before: bytes, after: bytes) -> None:
    cleaned = redact(base64.b64encode(before + SECRET + after).decode(), list_spellings([SECRET]))
    assert len(cleaned.replace(REMOVED, "")) <= 24


def test_parts_of_a_structured_value_are_removed() -> None:
    spellings = list_spellings([b'{"auths":{"r":{"password":"a-long-password"}}}', b"a: 1\nkey = another-password\n"])
    assert redact("a-long-password, another-password", spellings) == f"{REMOVED}, {REMOVED}"


@pytest.mark.parametrize(
    "text",
    [
        "-----BEGIN EC PRIVATE KEY-----\nMHcCAhidden\n-----END EC PRIVATE KEY-----",
        '"-----BEGIN PRIVATE KEY-----\\nMHcCAhidden\\n',
        "client-key-data: LS0tLS1CRUdJTiBFQyBhidden",
        "eyJhbGciOiJSUzI1NiJ9.eyJhdWQiOlsihidden.c2lnbmF0dXJl",
        "AGE-SECRET-KEY-1hidden",
        "HTTPS_PROXY=http://user:hidden@proxy:3128",
        "Authorization: Bearer hidden-token",
        "GET /push?token=hidden&a=1",
    ],
)
def test_unknown_secrets_are_removed_by_their_shape(text: str) -> None:
    assert "hidden" not in redact(text, [])


def test_ordinary_text_stays() -> None:
    text = "--tls-private-key-file=/etc/a.key --etcd-servers=https://192.0.2.1:2379 image@sha256:12 token expired"
    assert redact(text, list_spellings([b"1", b""])) == text


def test_free_text_of_users_is_removed_from_objects() -> None:
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": "hidden", "db": "hidden", "a.k8s.io/b": "1"}
    container = {"image": "web", "args": ["hidden"], "env": [{"name": "PASSWORD", "value": "hidden"}]}
    pod = {"metadata": {"annotations": annotations}, "spec": {"containers": [container], "taints": [{"value": "gpu"}]}}
    text = json.dumps(redact_fields([pod]))
    assert "hidden" not in text and all(kept in text for kept in ("PASSWORD", "web", "gpu", '"a.k8s.io/b": "1"'))


@pytest.mark.parametrize("secret", ["true", "null", "8080", "port", '": "', "move"])
def test_a_secret_changes_only_the_strings_of_objects(secret: str) -> None:
    kept = {"port": 8080, "ready": True, "time": None, "args": REMOVED}
    service = {"metadata": {"labels": {secret: secret}}, "spec": kept}
    (cleaned,) = redact_objects({"services": [service]}, list_spellings([secret.encode()]))["services"]
    assert cleaned == {"metadata": {"labels": {REMOVED: REMOVED}}, "spec": kept}


@pytest.mark.parametrize("uid", ["1", "of a deleted pod"])
@pytest.mark.parametrize(
    "output",
    ['command timed out: "sh -c a\nb hidden', 'exec: "a hidden": not found', "bad hidden1", "hidden-2", "-a hidden3"],
)
def test_messages_do_not_repeat_the_commands_and_variables_of_a_pod(uid: str, output: str) -> None:
    probe = {"exec": {"command": ["sh", "-c", "mysql -phidden1; redis-cli -a 'hidden3' || echo probe failed"]}}
    container = {"env": [{"name": "A", "value": "hidden-2"}], "readinessProbe": probe}
    status = {"containerStatuses": [{"state": {"terminated": {"message": output}}}]}
    pod = {"metadata": {"uid": "1"}, "spec": {"containers": [container]}, "status": status}
    event = {"metadata": {}, "involvedObject": {"uid": uid}, "message": f"(combined): Readiness probe failed: {output}"}
    text = json.dumps(redact_objects({"pods": [pod], "events": [event]}, []))
    assert "hidden" not in text and "Readiness probe failed: " in text


@pytest.mark.parametrize(
    "line",
    [
        'command timed out: "a hidden"',
        "preStop hook of container c: 'hidden'",
        'error="exec: \\"a hidden\\": not found"',
    ],
)
def test_quoted_commands_are_removed_from_logs(line: str) -> None:
    cleaned = redact(f"{line}\nnext line", [])
    assert "hidden" not in cleaned and cleaned.endswith("\nnext line")


def test_the_query_of_a_probe_is_removed() -> None:
    assert redact('Get "http://web/h?a=1&auth=hidden": EOF', []) == 'Get "http://web/h?[removed]": EOF'
