"""The JSON gateway /v3/: its paths, and how it decodes requests."""

import json
from base64 import b64encode
from http.client import HTTPConnection, HTTPResponse
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.core.etcd.rpc.json_gateway import ROUTES, InvalidJson, decode_requests
from tests.support.characters import CHARACTERS
from tests.support.programs.etcd_process import WITHIN_S, EtcdProcess


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


def send(connection: HTTPConnection, path: str, body: Any = "", **headers: str) -> HTTPResponse:
    connection.request("POST", f"/v3/{path}", body if isinstance(body, str) else json.dumps(body), headers)
    return connection.getresponse()


def post(connection: HTTPConnection, path: str, body: Any = "", **headers: str) -> tuple[int, Any]:
    """Returns the status, and the body without its header."""
    response = send(connection, path, body, **headers)
    return response.status, {key: value for key, value in json.load(response).items() if key != "header"}


def test_each_path_has_a_method(tmp_path) -> None:
    with EtcdProcess(tmp_path / "data") as ours:
        connection = HTTPConnection(ours.endpoint, timeout=WITHIN_S)
        for path in (path for path, route in ROUTES.items() if path.startswith("/v3/") and not route.is_stream):
            body = {"name": encode("own")} if path == "/v3/lock/lock" else {}  # the election would wait for this lock
            assert "not supported" not in post(connection, path.removeprefix("/v3/"), body)[1].get("error", ""), path
        connection.close()


FIELDS = ("key", "lease", "compare", "success", "request_txn", "request_put", "target", "create_request", "filters")
SCALARS = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(CHARACTERS)
    | st.sampled_from(["YQ==", "Y", "\ud800"])
)
VALUES = st.recursive(
    SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.sampled_from(FIELDS), inner), max_leaves=6
)


@given(st.sampled_from(["kv/put", "kv/txn", "watch"]), st.dictionaries(st.sampled_from(FIELDS), VALUES, max_size=3))
def test_any_json_is_decoded_or_invalid(path: str, value: object) -> None:
    route = ROUTES[f"/v3/{path}"]
    try:
        (message,) = decode_requests(route, json.dumps(value).encode())
    except InvalidJson as error:
        assert str(error).encode()
    else:
        route.request.FromString(message)


def test_base64_can_have_line_breaks() -> None:
    route = ROUTES["/v3/kv/range"]
    assert decode_requests(route, rb'{"key": "YW\r\nJjZA=\n=\n"}') == decode_requests(route, b'{"key": "YWJjZA=="}')
