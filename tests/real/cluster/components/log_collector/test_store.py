"""Requests to the store of the logs."""

from k8sfromscratch.component_base.http.messages import Response
from tests.support.cluster.log_collector.store import send


def test_many_refused_records_do_not_affect_the_others() -> None:
    stored: list[str] = []

    def answer(texts: list[str]) -> Response:
        if "bad" in texts:
            return Response(400)
        stored.extend(texts)
        return Response(200, b"{}")

    texts = [f"line {number}" if number % 3 else "bad" for number in range(900)]
    assert send(texts, answer) == (600, 300)
    assert stored == [text for text in texts if text != "bad"]
