"""Sends a sample of the generated requests of `tests.support.rights`. `make soak` sends 100,000."""

import asyncio
from pathlib import Path

import orjson

from tests.support.rights import judge
from tests.support.rights.player import play
from tests.support.rights.requests import generate
from tests.support.rights.servers import OURS, run_server
from tests.support.rights.world import USERS


def test_no_request_reaches_a_foreign_object(tmp_path: Path) -> None:
    attempts, recorded = [generate(number) for number in range(judge.SAMPLE)], orjson.loads(judge.RECORDED.read_bytes())
    assert recorded["digest"] == judge.digest(attempts), "run python -m tests.runners.rights --record"
    with run_server(tmp_path, OURS) as server:
        outcomes = asyncio.run(play(server, attempts))
    assert list(judge.find_faults(outcomes, recorded["statuses"], server.logs)) == []
    assert {outcome.protocol for outcome in outcomes} == {b"HTTP/1.1", b"HTTP/2"}
    # The credentials work, and the test notices marks and changes.
    assert all(outcome.status != 401 for outcome in outcomes)
    assert {outcome.attempt.user for outcome in outcomes if outcome.seen} == USERS.keys() - {"anonymous", "bootstrap"}
    writers = {outcome.attempt.user for outcome in outcomes if outcome.changed}
    assert writers == {"edit", "admin", "cluster-admin", "named", "node"}
