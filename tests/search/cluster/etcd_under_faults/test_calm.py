"""Tests the last write of a round, when no more faults are injected. Changes of the leader can still interrupt it.

The machine can be too busy for the leader, so another election at this time is not an error.
"""

import asyncio
from typing import Any

import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.etcd_checker.client import Client, Refused, Unknown
from tests.support.etcd_checker.history import History, Outcome
from tests.support.etcd_checker.replay import Fault
from tests.support.etcd_checker.run import _last_write, _told


class FailingClient(Client):
    """A client that raises the given errors for calls with these numbers."""

    def __init__(self, wrong: dict[int, Exception]) -> None:
        super().__init__(1)
        self._wrong, self._asked = wrong, 0

    async def call(self, method: str, request: Any, *, timeout_s: float = 1.0) -> Any:
        self._asked += 1
        if self._asked in self._wrong:
            raise self._wrong[self._asked]
        return m.PutResponse(header=m.ResponseHeader(revision=100 + self._asked))


def test_the_last_write_is_repeated_until_all_requests_succeed() -> None:
    history = History()
    revision = asyncio.run(
        _last_write(history, FailingClient({1: Unknown("leader changed"), 3: Unknown("no answer in time")}))
    )
    u, ok = Outcome.UNKNOWN, Outcome.OK
    assert [(each.method, each.outcome) for each in history.operations] == [
        ("Put", u),
        ("Put", ok),
        ("Txn", u),
        ("Put", ok),
        ("Txn", ok),
    ]
    assert revision == 105
    values = [each.request.value for each in history.operations if each.method == "Put"]
    assert len(set(values)) == 3, "each attempt writes a different value"


def test_a_rejected_request_is_a_fault() -> None:
    assert (
        asyncio.run(
            _told(FailingClient({1: Unknown("leader changed")}), "Range", m.RangeRequest(key=b"a"))
        ).header.revision
        == 102
    )
    with pytest.raises(Fault, match="rejected"):
        asyncio.run(_last_write(History(), FailingClient({1: Refused("no space")})))
    with pytest.raises(Fault, match="no space"):
        asyncio.run(_told(FailingClient({1: Refused("no space")}), "Range", m.RangeRequest(key=b"a")))
