"""Measures kube-proxy with 10,000 Services of 5 endpoints each: its start, and the time until a change applies.

    python benchmarks/bench_proxy.py [--services 10000] [--changes 10]

    start    from the start of the process until a connection to each of 100 Services succeeds
    change   from the request that changes an EndpointSlice until a connection reaches the new endpoint

Needs root. Runs in a network namespace of its own. One socket accepts the connections to all endpoints. Upstream's
kube-proxy is measured in its mode nftables if it is in PATH. Exits with 1 if our results miss their targets.
"""

import argparse
import asyncio
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from ipaddress import IPv4Address
from pathlib import Path

from measuring import Figures, cpu_s, process, rss_mb, server_python
from reporting.table import Row, drop_goals, fill, report

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import ENDPOINT_SLICES, SERVICES
from k8sfromscratch.client import Client, client_from_kubeconfig
from k8sfromscratch.linux.command import run_command
from tests.support.programs.kfs_process import kfs_up

SERVICE_COUNT = 10_000
"""The goals apply only to this size."""
ROWS = (
    Row("start_s", "start", "s", limit=10),
    Row("change_s", "until a changed endpoint gets connections", "s", limit=0.3),
    Row("change_cpu_s", "processor time for a change", "s"),
    Row("memory_mb", "memory", "MB"),
)
ENDPOINTS, PORT = 5, 8080
WITHIN_S = 900.0
PAUSE_S = 2.0
"""Time between two changes. It is longer than the minimum time between the transactions of both programs."""
FIRST_SERVICE, FIRST_POD, FIRST_NEW_POD = (
    IPv4Address("10.96.1.0"),
    IPv4Address("10.244.0.1"),
    IPv4Address("10.244.250.1"),
)
NETWORK = """\
link set lo up
link add uplink type veth peer other
link set uplink up
link set other up
address add 192.0.2.1/24 dev uplink
route add default dev uplink
route add local 10.244.0.0/16 dev lo
"""


def build_endpoints(first: IPv4Address) -> list[Object]:
    return [{"addresses": [str(first + number)], "nodeName": "other"} for number in range(ENDPOINTS)]


async def create_services(client: Client, numbers: range) -> None:
    for number in numbers:
        meta = {"name": f"web-{number}", "namespace": "default"}
        spec = {"clusterIP": str(FIRST_SERVICE + number), "ports": [{"port": 80}]}
        await client.create(SERVICES, {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": spec})
        endpoint_slice = {
            "apiVersion": ENDPOINT_SLICES.api_version,
            "kind": "EndpointSlice",
            "metadata": {**meta, "labels": {"kubernetes.io/service-name": meta["name"]}},
            "addressType": "IPv4",
            "ports": [{"port": PORT}],
            "endpoints": build_endpoints(FIRST_POD + number * ENDPOINTS),
        }
        await client.create(ENDPOINT_SLICES, endpoint_slice)


def wait_for_endpoint(listener: socket.socket, number: int, first: IPv4Address) -> None:
    """Connects to a Service until one of the endpoints that begin with `first` gets the connection."""
    deadline_s = time.monotonic() + WITHIN_S
    while time.monotonic() < deadline_s:
        try:
            with socket.create_connection((str(FIRST_SERVICE + number), 80), 0.01), listener.accept()[0] as accepted:
                if first <= IPv4Address(accepted.getsockname()[0]) < first + ENDPOINTS:
                    return
        except OSError:
            pass  # the Service has no rules yet
        time.sleep(0.005)
    raise SystemExit(f"no connection to the Service web-{number} reached {first} within {WITHIN_S:.0f} s")


async def measure(command: Sequence[str], client: Client, count: int, changes: int) -> Figures:
    with tempfile.TemporaryFile() as log, socket.create_server(("", PORT)) as listener:
        began_s = time.monotonic()
        with process(command, log) as proxy:
            for number in range(0, count, max(count // 100, 1)):
                wait_for_endpoint(listener, number, FIRST_POD + number * ENDPOINTS)
            start_s = time.monotonic() - began_s
            await asyncio.sleep(PAUSE_S)
            start_cpu_s, times_s = cpu_s(proxy.pid, with_children=True), []
            for number in range(changes):
                first, began_s = FIRST_NEW_POD + number * ENDPOINTS, time.monotonic()
                await client.patch(ENDPOINT_SLICES, f"web-{number}", {"endpoints": build_endpoints(first)}, "default")
                wait_for_endpoint(listener, number, first)
                times_s.append(time.monotonic() - began_s)
                await asyncio.sleep(PAUSE_S)
            change_cpu_s, memory_mb = (cpu_s(proxy.pid, with_children=True) - start_cpu_s) / changes, rss_mb(proxy.pid)
    change_s = statistics.median(times_s)
    await run_command("nft", "delete", "table", "ip", "kube-proxy", timeout_s=WITHIN_S)
    for number in range(changes):
        patch = {"endpoints": build_endpoints(FIRST_POD + number * ENDPOINTS)}
        await client.patch(ENDPOINT_SLICES, f"web-{number}", patch, "default")
    return {"start_s": start_s, "change_s": change_s, "change_cpu_s": change_cpu_s, "memory_mb": memory_mb}


async def compare(kubeconfig: Path, count: int, changes: int) -> bool:
    client = client_from_kubeconfig(str(kubeconfig))
    try:
        await asyncio.gather(*(create_services(client, range(first, count, 8)) for first in range(8)))
        flags = [f"--kubeconfig={kubeconfig}", "--hostname-override=node-1", "--cluster-cidr=10.244.0.0/16"]
        flags.append("--proxy-mode=nftables")
        command = [*server_python(), "-m", "k8sfromscratch.components.proxy", *flags]
        await run_command(*command, "--help", timeout_s=WITHIN_S)  # compiles the modules
        ours, upstream = await measure(command, client, count, changes), None
        if shutil.which("kube-proxy"):
            # Without the last flag, it changes a setting of the whole machine.
            upstream = await measure(["kube-proxy", *flags, "--conntrack-max-per-core=0"], client, count, changes)
        return report(fill(ROWS if count == SERVICE_COUNT else drop_goals(ROWS), ours, upstream))
    finally:
        await client.close()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--services", type=int, default=SERVICE_COUNT)
    parser.add_argument("--changes", type=int, default=10)
    parser.add_argument("--in-namespace", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_proxy: needs root, for a network namespace", file=sys.stderr)
        return 2
    if not arguments.in_namespace:
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "--in-namespace"])
    subprocess.run(["ip", "-batch", "-"], input=NETWORK, text=True, check=True)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-") as directory, kfs_up(Path(directory)) as cluster:
        return 0 if asyncio.run(compare(cluster.kubeconfig, arguments.services, arguments.changes)) else 1


if __name__ == "__main__":
    sys.exit(main())
