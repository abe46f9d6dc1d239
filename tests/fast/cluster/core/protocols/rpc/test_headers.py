"""Compares our decoder of header blocks with that of the library `hpack`, and tests the rules for requests."""

import hpack
import pytest
from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH
from hpack.huffman_table import decode_huffman as decode_with_library
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.core.protocols.rpc import huffman
from k8sfromscratch.core.protocols.rpc.headers import MALFORMED, HeaderError, HeaderReader, encode_headers
from k8sfromscratch.core.protocols.rpc.web_messages import encode_response, read_request

encode_huffman = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH).encode
START = [(":method", "GET"), (":scheme", "https"), (":path", "/")]
TEXT = st.text(st.characters(min_codepoint=32, max_codepoint=300, exclude_characters="\x7f"), max_size=20)
FIELD = st.tuples(st.sampled_from(["a", "accept", ":path", "x-long"]), TEXT | st.sampled_from(["/", "v" * 900]))


def read(fields: list[tuple[str, str]]):
    return read_request(HeaderReader(10_000, 0).read(encode_headers(fields))[0])


def test_usual_text_needs_no_loop_in_python(monkeypatch):
    monkeypatch.delattr(huffman, "decode_slowly")
    text = bytes(range(32, 127)).replace(b"\\", b"")
    for end in range(len(text) + 1):
        assert huffman.decode_huffman(encode_huffman(text[:end])) == text[:end]


@given(st.binary(max_size=6) | st.binary(max_size=30).map(encode_huffman), st.sampled_from([b"", b"\xff"]))
def test_huffman_strings_have_the_result_of_the_library(data, padding):
    try:
        expected = decode_with_library(data + padding)
    except hpack.HPACKError:
        with pytest.raises(ValueError):
            huffman.decode_huffman(data + padding)
    else:
        assert huffman.decode_huffman(data + padding) == expected


@given(st.lists(st.tuples(st.lists(FIELD, max_size=8), st.booleans(), st.sampled_from([None, None, 0, 100, 4096]))))
def test_blocks_of_the_library_are_decoded_while_its_table_changes(blocks):
    encoder, reader = hpack.Encoder(), HeaderReader(10_000, 4)
    for fields, is_huffman, table_bytes in blocks:
        if table_bytes is not None:
            encoder.header_table_size = table_bytes
        size_bytes = sum(len(name) + len(value.encode()) + 32 for name, value in fields)
        for _ in range(3):
            assert reader.read(encoder.encode(fields, huffman=is_huffman)) == (tuple(fields), size_bytes)


@pytest.mark.parametrize(
    "block",
    [b"\x80", b"\xbe", b"\x00\x01", b"\x00\x01a\x05b", b"\x3f\xe2\x1f", b"\x82\x20", b"\x82" * 30, b"\x01\x81\x00"],
    ids=["index 0", "unknown index", "no name", "short value", "large table", "late size", "too large", "padding"],
)
def test_invalid_blocks_are_rejected(block):
    with pytest.raises(HeaderError):
        HeaderReader(1000, 0).read(block)


def test_a_request_gets_the_headers_of_http_1():
    more = [(":authority", "h:1"), ("a", "1,2"), ("cookie", "x=1"), ("a", "3"), ("cookie", "y=2")]
    head = read([*START, *more, ("content-length", "07")])
    assert (head.method, head.target, head.announced_bytes, head.repeated) == ("GET", "/", 7, {"a": ["1,2", "3"]})
    assert head.headers == {"host": "h:1", "a": "1,2, 3", "cookie": "x=1; y=2", "content-length": "07"}


@pytest.mark.parametrize(
    "fields",
    [
        START[1:],
        [("a", "b"), *START],
        [*START, START[2]],
        [*START, (":protocol", "websocket")],
        [*START, MALFORMED],
        [(":method", "GET /"), *START[1:]],
        *([*START[:2], (":path", path)] for path in ("", "x", "/a b", "/a\tb", "/a\nb")),
        *([*START, (name, "x")] for name in ("Upper", "a b", "a:b", "", "connection", "upgrade", "te")),
        *([*START, ("a", value)] for value in ("x\ry", "x\ny", "\0", "\x7f")),
        *([*START, ("content-length", value)] for value in ("", "-1", "²", "9" * 30)),
        [*START, ("transfer-encoding", "chunked")],
        [*START, ("content-length", "1"), ("content-length", "2")],
    ],
    ids=repr,
)
def test_a_request_that_http_1_cannot_express_is_malformed(fields):
    read(START)  # fills the cache of valid requests
    with pytest.raises(BadRequest):
        read(fields)


def test_a_response_has_only_valid_headers():
    block = encode_response([(":status", "200"), ("Connection", "close"), ("X-A", " a\r\nb "), ("X-B", "\udcff")])
    assert hpack.Decoder().decode(block, raw=True) == [(b":status", b"200"), (b"x-a", b"a  b"), (b"x-b", b"\xff")]
