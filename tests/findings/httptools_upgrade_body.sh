#!/bin/sh
# httptools reports a request as complete without its body if the request offers an upgrade.
#
# A server may ignore the offer (RFC 9110 §7.8), and `curl --http2 -d` sends such requests. The offset in
# HttpParserUpgrade points at the body, as if it belonged to the next protocol.
# Known as https://github.com/MagicStack/httptools/issues/124.
#
# Seen with httptools 0.9.0. Output:
#
#     without the offer: [b'abc', 'complete']
#     with the offer: ['complete']
#
# Needs python3 with venv. Fails if httptools behaves differently.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check httptools==0.9.0
venv/bin/python - <<'PROGRAM'
from contextlib import suppress
from types import SimpleNamespace

import httptools


def parse(headers):
    events = []
    callbacks = SimpleNamespace(on_body=events.append, on_message_complete=lambda: events.append("complete"))
    request = b"POST / HTTP/1.1\r\nHost: a\r\n" + headers + b"Content-Length: 3\r\n\r\nabc"
    with suppress(httptools.HttpParserUpgrade):
        httptools.HttpRequestParser(callbacks).feed_data(request)
    return events


plain = parse(b"")
offered = parse(b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n")
print("without the offer:", plain)
print("with the offer:", offered)
assert (plain, offered) == ([b"abc", "complete"], ["complete"])
PROGRAM
