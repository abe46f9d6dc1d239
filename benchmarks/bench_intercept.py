"""Compares the time of a request through `kfs intercept` with one through `kubectl port-forward`.

    client ─► node port ─► agent ─► kubelet ─► apiserver ─► kfs ─► server on this machine
    client ─► kubectl ─► apiserver ─► kubelet ─► the same server in a pod

    python benchmarks/bench_intercept.py [--rounds 15] [--requests 50] [--kubeconfig FILE]

Creates a separate lab and removes it at the end, or uses the cluster of a kubeconfig file. Rounds alternate, so that other
load affects all ways. Exits with 1 if an intercepted request takes more than 1.5 times as long.
"""

import argparse
import asyncio
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from lab_pods import NAMESPACE, build_metadata, build_pod, run_in_lab, use_namespace, wait_until_running
from measuring import Figures, free_port, medians_of, process
from reporting.table import Row, fill, report

from k8sfromscratch.api.registry import CONFIG_MAPS, PODS, SERVICES
from k8sfromscratch.client import Client
from tests.support.programs import clients

ROWS = (
    Row("kept", "on an open connection", "ms", ratio=1.5),
    Row("new", "on a new connection", "ms", ratio=1.5),
)
START_S = 120.0
POD_PORT = 8080
SERVER = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.close_connection = False
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 1000\\r\\n\\r\\n" + sys.argv[2].encode().ljust(1000))
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
"""
INTERCEPTS = {"intercept": (), "header": ("--header=x-dev=me",)}
"""The name of each Service, and the options that intercept it."""

Address = tuple[str, int]


def request(connection: HTTPConnection) -> str:
    connection.request("GET", "/", headers={"X-Dev": "me"})
    return connection.getresponse().read().decode().strip()


def wait_for(address: Address, answer: str) -> None:
    limit_s = time.monotonic() + START_S
    while time.monotonic() < limit_s:
        with suppress(OSError, HTTPException), closing(HTTPConnection(*address, timeout=5)) as connection:
            if request(connection) == answer:
                return
        time.sleep(0.5)
    raise SystemExit(f"{address} has not answered {answer!r}")


def measure_round(address: Address, answer: str, requests: int) -> Figures:
    """Returns the median milliseconds of a request."""
    figures = {}
    with closing(HTTPConnection(*address, timeout=30)) as connection:
        for name in ("kept", "new"):
            times_ms = []
            for _ in range(requests):
                if name == "new":
                    connection.close()
                began_s = time.perf_counter()
                assert request(connection) == answer
                times_ms.append(1000 * (time.perf_counter() - began_s))
            figures[name] = statistics.median(times_ms)
    return figures


async def create_server(client: Client) -> dict[str, Address]:
    """Returns the node port of each Service."""
    pod = build_pod("server", has_claim=False)
    pod["metadata"]["labels"] = {"app": "server"}
    image = (await client.get(CONFIG_MAPS, "kfs-agent", "kube-public"))["data"]["image"]
    pod["spec"]["containers"][0] |= {"image": image, "command": ["python3", "-c", SERVER, str(POD_PORT), "pod"]}
    await client.create(PODS, pod)
    await wait_until_running(client, 1, 0.2)
    node = (await client.get(PODS, "server", NAMESPACE))["status"]["hostIP"]
    addresses = {}
    for name in INTERCEPTS:
        spec = {"type": "NodePort", "selector": {"app": "server"}, "ports": [{"port": POD_PORT}]}
        service = {"apiVersion": "v1", "kind": "Service", "metadata": build_metadata(name), "spec": spec}
        addresses[name] = node, (await client.create(SERVICES, service))["spec"]["ports"][0]["nodePort"]
    return addresses


def compare(kubeconfig: Path, addresses: dict[str, Address], rounds: int, requests: int) -> bool:
    cluster = f"--kubeconfig={kubeconfig}", f"--namespace={NAMESPACE}"
    ways = {name: (address, "program") for name, address in addresses.items()}
    with ExitStack() as stack:
        for name, options in INTERCEPTS.items():
            port = str(free_port())
            kfs = [sys.executable, "-m", "k8sfromscratch.cli", "intercept", name, f"--port={port}", *options, *cluster]
            stack.enter_context(process([*kfs, "--", sys.executable, "-c", SERVER, port, "program"], None))
            wait_for(*ways[name])
        local = free_port()
        forward = [str(clients.ensure()), *cluster, "port-forward", "pod/server", f"{local}:{POD_PORT}"]
        stack.enter_context(process(forward, subprocess.DEVNULL))
        ways["port-forward"] = ("127.0.0.1", local), "pod"
        wait_for(*ways["port-forward"])
        runs = [{name: measure_round(*way, requests) for name, way in ways.items()} for _ in range(rounds)]
    medians = {name: medians_of([run[name] for run in runs]) for name in ways}
    forwarded = medians.pop("port-forward")
    met = [
        report(fill(ROWS, ours, forwarded), "with `--header`" if INTERCEPTS[name] else "", "`kubectl port-forward`")
        for name, ours in medians.items()
    ]
    return all(met)


async def measure(kubeconfig: Path, rounds: int, requests: int) -> bool:
    async with use_namespace(kubeconfig) as client:
        return await asyncio.to_thread(compare, kubeconfig, await create_server(client), rounds, requests)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--requests", type=int, default=50, help="of each kind in a round")
    parser.add_argument("--kubeconfig", type=Path, help="an existing lab")
    wanted = parser.parse_args()
    return run_in_lab(wanted.kubeconfig, lambda file: measure(file, wanted.rounds, wanted.requests))


if __name__ == "__main__":
    sys.exit(main())
