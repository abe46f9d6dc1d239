"""Sends the requests of the hostile tenant to an apiserver in another process, and measures its processor time.

    python -m tests.runners.hostile_tenant --bytes 32768 --every 10 --match "Pod spec.volumes"

A case fails if four times the size costs more than six times as much, if the server answers with 5xx, or if its event loop
has no turn for TURN_S_MAX of processor time. The run also fails if the server keeps memory after all deletions.
`tests.support.faults.hostile_tenant` generates the cases. The server has the security and the admission of `kfs up`, and its
store is in memory.
"""

import argparse
import asyncio
import gc
import http.client
import re
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence

import orjson
import uvloop

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade, json_response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.core.apiserver.authz.types import LOOPBACK
from k8sfromscratch.storage.local import LocalStorage
from tests.support.faults.hostile_tenant import TENANT, Answer, Case, find_faults, generate_cases, play, prepare

TURN_S_MAX = 0.1
COST_S_MIN = 0.15
"""Shorter processor times vary too much to be compared: the smaller request may need no thread, and fit into caches."""
KEPT_BLOCKS_MAX = 1_000_000
"""The objects that Python may have added at the end. Compiled schemas and the caches with a limit need a part of them."""
_BEAT_S = 0.005


async def run_server() -> None:
    """Serves the API and the measurements, and prints the port."""
    env, longest_s = Env(), 0.0
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key(), tokens={"t": TENANT, "a": LOOPBACK})

    async def handle(request: Request) -> Response | Upgrade:
        nonlocal longest_s
        if request.path == "/blocks":
            gc.collect()
            return json_response(sys.getallocatedblocks())
        if request.path != "/meter":
            return await server.handle(request)
        await server.feed.caught_up()
        turn_s, longest_s = max(longest_s, time.process_time() - beat_s), 0.0
        return json_response([time.process_time(), turn_s])

    await server.start()
    listening = await serve(handle, host="127.0.0.1", port=0)
    memory.tune()
    print(listening.port, flush=True)
    while True:
        beat_s = time.process_time()
        await asyncio.sleep(_BEAT_S)
        longest_s = max(longest_s, time.process_time() - beat_s)


class Connection:
    """Sends requests to the server. `turns_s` contains the longest turn of each one that the tenant has sent."""

    def __init__(self, port: int) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=600)
        self.turns_s: list[float] = []

    def send(self, method: str, path: str, headers: Mapping[str, str], body: bytes, is_admin: bool) -> Answer:
        headers = {**headers, "authorization": "Bearer a" if is_admin else "Bearer t"}
        if is_admin:
            return self._request(method, f"{path}?fieldManager=tenant", headers, body)
        before_s, _ = orjson.loads(self.read("/meter"))
        answer = self._request(method, f"{path}?fieldManager=tenant", headers, body)
        after_s, turn_s = orjson.loads(self.read("/meter"))
        self.turns_s.append(turn_s)
        return answer._replace(cost=after_s - before_s)

    def read(self, path: str) -> bytes:
        return self._request("GET", path, {}, b"").body

    def _request(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Answer:
        self._connection.request(method, path, body, dict(headers))
        response = self._connection.getresponse()
        return Answer(response.status, response.read())


def measure(connection: Connection, case: Case, size_bytes: int, turn_s_max: float) -> tuple[dict[str, str], float]:
    """Returns the faults of a case by their steps, and its longest turn."""
    small = play(case, size_bytes // 4, connection.send)
    connection.turns_s.clear()
    large = play(case, size_bytes, connection.send)
    faults = find_faults(small, large, COST_S_MIN)
    for (step, answer), turn_s in zip(large.items(), connection.turns_s, strict=True):
        if turn_s > turn_s_max:
            faults.setdefault(step, f"one turn takes {turn_s:.3f} s of {answer.cost:.3f} s (status {answer.status})")
    return faults, max(connection.turns_s)


def select(cases: Sequence[Case], options: argparse.Namespace) -> Sequence[Case]:
    cases = [case for case in cases if re.search(options.match, str(case))]
    if options.once:
        cases = list({(case.field, case.shape): case for case in reversed(cases)}.values())[::-1]
    return cases[:: options.every]


def run_cases(connection: Connection, options: argparse.Namespace) -> int:
    """Prints each fault and a summary. Returns the exit code."""
    cases = select(list(generate_cases(prepare(connection.send))), options)
    blocks, failed, longest_s = int(connection.read("/blocks")), 0, 0.0
    print(f"{len(cases)} cases", flush=True)
    for number, case in enumerate(cases, 1):
        if number % 100 == 0:
            print(f"case {number}", flush=True)
        for _ in range(options.attempts):
            faults, turn_s = measure(connection, case, options.bytes, options.turn_s)
            if not faults:
                break
        failed, longest_s = failed + bool(faults), max(longest_s, turn_s)
        for step, fault in faults.items():
            form = {"create": case.encoding, "change": case.change, "list": case.format}.get(step, "")
            print(f"{case}: {step} {form}: {fault}", flush=True)
    kept = int(connection.read("/blocks")) - blocks
    print(f"{failed} of {len(cases)} cases failed; the longest turn took {longest_s:.3f} s; {kept} objects remain")
    return int(bool(failed) or kept > KEPT_BLOCKS_MAX)


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bytes", type=int, default=65536, help="the larger of the two sizes")
    parser.add_argument("--turn-s", type=float, default=TURN_S_MAX, help="the longest turn that is allowed")
    parser.add_argument("--match", default="", help="regular expression for the names of the cases")
    parser.add_argument("--once", action="store_true", help="test a field only in the first kind that has it")
    parser.add_argument("--every", type=int, default=1, help="run only each nth case")
    parser.add_argument("--attempts", type=int, default=3, help="a garbage collection can fall into any request")
    parser.add_argument("--serve", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args(argv)
    if options.serve:
        uvloop.run(run_server())
    command = (sys.executable, "-m", "tests.runners.hostile_tenant", "--serve")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout is not None
            return run_cases(Connection(int(server.stdout.readline())), options)
        finally:
            server.kill()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
