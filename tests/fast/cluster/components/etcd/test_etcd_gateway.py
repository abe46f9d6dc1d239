"""The JSON gateway /v3/: its paths, and how it decodes requests."""

import json

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.etcd.decisions.json_gateway import ROUTES, InvalidJson, decode_requests
from tests.support.characters import CHARACTERS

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
