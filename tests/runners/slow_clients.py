"""Connects hundreds of slow or aborting clients to an apiserver with the flags of the roles, and measures its memory.

    python -m tests.runners.slow_clients --clients=500 --match=upload

All cases use one apiserver, whose garbage collector is off, unless it is that of the lab.
A case fails if the peak of the resident memory is more than
200 MB above the start, if the apiserver logs a traceback, or if a second user's GET or a node's write fails or takes more than 1 s.
"""

import argparse
import itertools
import operator
import re
import socket
import ssl
import sys
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import orjson

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from tests.support.slow_clients.cases import MAPS, Client, list_cases
from tests.support.slow_clients.servers import Apiserver, run_apiserver, use_lab

GROWTH_MAX_MB, WAIT_MAX_S = 200, 1.0
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_pause = threading.Event().wait


def prepare(server: Apiserver) -> str:
    """Creates the users' rights and 16 MB of objects. Returns the revision in their middle."""
    server.grant_namespace("default")
    for number in range(16):
        server.send("POST", MAPS, {"metadata": {"name": f"large-{number}"}, "data": {"a": "x" * 1_000_000}})
    return str(orjson.loads(server.send("GET", f"{MAPS}/large-8"))["metadata"]["resourceVersion"])


def measure_others(server: Apiserver, ended: threading.Event) -> list[float]:
    """Returns the longest `read_times_s` of a second user's GET of 1 MB, or of a node's write. Raises OSError."""
    longest_s, lease = [0.0, 0.0], {"metadata": {"name": "a", "annotations": {"a": "x" * 200_000}}}
    while not ended.wait(0.2):
        for request in (("GET", f"{MAPS}/large-0", None, "neighbor"), ("POST", f"{LEASES}?dryRun=All", lease, "node")):
            started_s = server.read_times_s()
            server.send(*request)
            longest_s = [*map(max, longest_s, map(operator.sub, server.read_times_s(), started_s))]
    return longest_s


def run_clients(server: Apiserver, clients: Sequence[Client], duration_s: float) -> None:
    """Connects all clients, and then lets all send at the same time."""
    with ExitStack() as stack:
        unsent = {}
        for client in clients:
            link = socket.create_connection((server.host, server.port))
            if client.has_tls:
                link = server.tls[client.protocol].wrap_socket(link, server_hostname=server.host)
            stack.enter_context(link).setblocking(False)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 128 * 1024)
            unsent[link] = memoryview(client.sent), client.aborts
        end_s = time.monotonic() + duration_s
        while time.monotonic() < end_s:
            for link, (rest, aborts) in list(unsent.items()):
                try:
                    rest = rest[link.send(rest[: 256 * 1024]) :]
                except ssl.SSLWantWriteError:
                    continue
                except OSError:  # the server has closed the connection
                    rest = rest[:0]
                unsent[link] = rest, aborts
                if not rest:
                    del unsent[link]
                    if aborts:
                        link.close()
            _pause(0.01)


def run_case(
    server: Apiserver, kinds: Sequence[Client], before_mb: float, options: argparse.Namespace
) -> tuple[str, bool]:
    """Returns the figures, and whether they are too high."""
    ended = threading.Event()
    turns = itertools.cycle(kinds)
    with ThreadPoolExecutor(1) as threads:
        others = threads.submit(measure_others, server, ended)
        try:
            run_clients(server, list(itertools.islice(turns, options.clients)), options.seconds)
        finally:
            ended.set()
    grown_mb = server.read_mb("VmHWM") - before_mb
    if error := others.exception():
        return f"{grown_mb:.0f} MB more; a request of others failed: {error!r}", True
    wait_s, processor_s = others.result()
    figures = f"{grown_mb:.0f} MB more; others waited at most {wait_s:.2f} s, or {processor_s:.2f} s of processor time"
    return figures, grown_mb > GROWTH_MAX_MB or wait_s > WAIT_MAX_S * options.timeout_factor or processor_s > WAIT_MAX_S


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=500, help="number of connections in each case")
    parser.add_argument("--seconds", type=float, default=40, help="duration of each case")
    parser.add_argument("--match", default="", help="regular expression for the names of the cases")
    parser.add_argument("--timeout-factor", type=float, default=1, help="factor for the allowed wait on a busy machine")
    parser.add_argument("--lab", action="store_true", help="use the first master of a new nspawn lab")
    options, has_failed = parser.parse_args(argv), False
    with temporary_folder() as folder, use_lab() if options.lab else run_apiserver(folder) as server:
        known, before_mb = list_cases(server.tokens, prepare(server)), server.read_mb("VmRSS")
        cases = {name: kinds for name, kinds in known.items() if re.search(options.match, name)}
        for name, kinds in cases.items():
            figures, is_failure = run_case(server, kinds, before_mb, options)
            if traceback := "".join(server.read_log().partition("Traceback")[1:]):
                figures, is_failure = f"{figures}\n{traceback[:3000]}", True
            print(f"{'FAILED ' if is_failure else ''}{name}: {figures}", flush=True)
            has_failed |= is_failure
    return int(has_failed or not cases)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
