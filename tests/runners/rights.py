"""Sends generated requests of users with few rights to our apiserver and to upstream's, and prints all faults.

    python -m tests.runners.rights                            100,000 requests
    python -m tests.runners.rights --first=4711 --count=1     repeats one of them
    python -m tests.runners.rights --record                   stores upstream's answers for the sample of `make e2e`

It needs `etcd`, and `micromamba` or KFS_UPSTREAM_BIN. `tests.support.rights` describes the test.
"""

import argparse
import asyncio
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import orjson

from tests.support.rights import judge
from tests.support.rights.player import Outcome, play
from tests.support.rights.requests import Attempt, generate
from tests.support.rights.servers import OURS, find_upstream, run_server
from tests.support.seeds import FIRST_SEED


def ask_upstream(attempts: Sequence[Attempt], settle_s: float) -> list[Outcome]:
    """Uses HTTP/1.1, because httpcore drops a response if upstream's GOAWAY arrives before it."""
    with (
        tempfile.TemporaryDirectory(prefix="rights-") as folder,
        run_server(Path(folder), find_upstream(), has_upstream_etcd=True) as server,
    ):
        return asyncio.run(play(server, attempts, settle_s=settle_s, has_http2=False))


def compare(attempts: Sequence[Attempt], python: str) -> list[str]:
    with tempfile.TemporaryDirectory(prefix="rights-") as folder, ProcessPoolExecutor(1, get_context("spawn")) as pool:
        asked = pool.submit(ask_upstream, attempts, 0.01)
        with run_server(Path(folder), (python, *OURS[1:]), has_upstream_etcd=True) as server:
            ours = asyncio.run(play(server, attempts))
        theirs = asked.result()
        print("our statuses:", dict(sorted(Counter(outcome.status for outcome in ours).items())))
        # Upstream's caches can be late, so it gets more time for the requests that only one server has accepted.
        statuses = {outcome.attempt.number: outcome.status for outcome in theirs}
        if unclear := [one.attempt for one in ours if judge.compare_statuses(one, statuses[one.attempt.number])]:
            statuses |= {outcome.attempt.number: outcome.status for outcome in ask_upstream(unclear, 0.2)}
        mistakes = [f"the test's limits differ from upstream's: {leak}" for leak in judge.find_leaks(theirs)]
        return [*mistakes, *judge.find_faults(ours, list(statuses.values()), server.logs)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--first", type=int, default=FIRST_SEED)
    parser.add_argument("--count", type=int, default=100_000)
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--python", default=sys.executable, help="the Python of another commit, to test its apiserver")
    options = parser.parse_args()
    if options.record:
        attempts = [generate(number) for number in range(judge.SAMPLE)]
        statuses = [outcome.status for outcome in ask_upstream(attempts, 0.2)]
        judge.RECORDED.write_bytes(orjson.dumps({"digest": judge.digest(attempts), "statuses": statuses}) + b"\n")
        return
    faults = compare([generate(options.first + index) for index in range(options.count)], options.python)
    print(*sorted(faults), f"{options.count} requests, {len(faults)} faults", sep="\n")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
