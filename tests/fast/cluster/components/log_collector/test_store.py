"""Requests to the store of the logs."""

import asyncio
import base64
import json

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.log_collector import store
from k8sfromscratch.components.log_collector.decisions.records import LogEntry, Origin
from k8sfromscratch.components.log_collector.store import Store
from tests.support.cluster.log_collector.store import send
from tests.support.faults.virtual import run_virtual


def test_the_password_in_the_url_is_sent_and_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    sent: list[str] = []

    async def refuse(request: Request) -> Response:
        sent.append(request.headers["authorization"])
        return Response(400, b"too old")

    async def main() -> None:
        server = await serve(refuse, host="127.0.0.1", port=0)
        url = f"http://ann:hidden@127.0.0.1:{server.port}/loki/api/v1/push"
        await Store(url, CollectorRegistry(), is_otlp=False).send([LogEntry(1, "line", Origin("pods", "n1"))])
        await server.close()

    asyncio.run(main())
    assert sent == [f"Basic {base64.b64encode(b'ann:hidden').decode()}"]
    assert "refuses 1 records: status 400: too old" in caplog.text and "hidden" not in caplog.text


def test_only_refused_records_of_a_batch_are_lost(caplog: pytest.LogCaptureFixture) -> None:
    stored: list[str] = []

    def answer(texts: list[str]) -> Response:
        if "bad" in texts:
            return Response(400, b"invalid record")
        stored.extend(texts)
        return Response(200, b"{}")

    texts = [f"line {number}" for number in range(1000)]
    assert send([*texts[:300], "bad", *texts[300:900], "bad", *texts[900:]], answer) == (1000, 2)
    assert stored == texts
    assert caplog.text.count("refuses 2 records: status 400: invalid record") == 1


def test_a_refused_request_is_repeated_if_the_records_are_not_the_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "RETRY_FIRST_S", 0.0)
    answers = [Response(status) for status in (404, 405, 415, 500, 200)]
    assert send(["a", "b"], lambda texts: answers.pop(0)) == (2, 0)


def test_a_store_that_refuses_everything_gets_a_limited_number_of_requests() -> None:
    requests: list[int] = []

    def answer(texts: list[str]) -> Response:
        requests.append(len(texts))
        return Response(400)

    assert send(["bad"] * 100, answer) == (0, 100)
    assert len(requests) == 2 * 100 - 1


def test_refusals_are_reported_once_a_minute(caplog: pytest.LogCaptureFixture) -> None:
    """The report itself is a record, which a store that refuses everything refuses too."""

    async def main(env: Env) -> None:
        async def post(session: object, body: bytes) -> tuple[int, str]:
            return 400, "no"

        refusing = Store("http://logs/push", CollectorRegistry(), is_otlp=False)
        refusing._post = post
        for _ in range(121):
            await refusing.send([LogEntry(1, "line", Origin("pods", "n1"))])
            await asyncio.sleep(1)

    run_virtual(main)
    assert [int(record.args[1]) for record in caplog.records] == [1, 60, 60]


def test_records_that_the_store_has_refused_in_part_are_counted() -> None:
    def answer(texts: list[str]) -> Response:
        return Response(200, b'{"partialSuccess": {"rejectedLogRecords": "2", "errorMessage": "too old"}}')

    assert send(["a", "b", "c"], answer) == (1, 2)


def send_to_loki(records: list[LogEntry], burst_bytes: int = 4 << 20) -> tuple[list[str], int]:
    """Returns the lines that a store with Loki's default limits keeps, and the number of requests that it has refused."""
    stored: dict[tuple[str, str], None] = {}
    refused: list[int] = []

    async def post(session: object, body: bytes) -> tuple[int, str]:
        streams = json.loads(body)["streams"]
        values = [tuple(value) for stream in streams for value in stream["values"]]
        labels = [label for stream in streams for label in stream["stream"].values()]
        if any(len(text.encode()) > 256 << 10 for _, text in values) or any(len(v.encode()) > 2048 for v in labels):
            refused.append(400)
        elif len(body) > burst_bytes:
            refused.append(429)
        else:
            stored.update(dict.fromkeys(values))
            return 204, ""
        return refused[-1], "no"

    async def main(env: Env) -> None:
        target = Store("http://logs/push", CollectorRegistry(), is_otlp=False)
        target._post = post
        await asyncio.wait_for(target.send(records), 3600)

    run_virtual(main)
    return [text for _, text in stored], len(refused)


@pytest.mark.parametrize(
    ("texts", "unit"),
    [(["x" * 4000] * 2100, "a"), (["€" * 400_000], "a"), (["x" * (1 << 20)], "a"), (["line"], "ü" * 2000)],
    ids=["long batch", "long line of wide characters", "equal parts", "long label"],
)
def test_requests_keep_the_default_limits_of_loki(texts: list[str], unit: str) -> None:
    origin = Origin("journal", "n1", detail=unit)
    lines, refused = send_to_loki([LogEntry(number, text, origin) for number, text in enumerate(texts)])
    assert refused == 0 and sum(map(len, lines)) == sum(map(len, texts)) and set("".join(lines)) == set(texts[0])


def test_a_batch_above_a_lower_limit_is_divided() -> None:
    records = [LogEntry(number, f"{number:1000}", Origin("pods", "n1")) for number in range(100)]
    assert send_to_loki(records, burst_bytes=20_000)[0] == [record.text for record in records]
