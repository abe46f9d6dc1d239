"""Compares the DNS server with CoreDNS. Both have the same Corefile and the same cluster.

    python benchmarks/bench_dns.py [--rounds 5] [--queries 20000]

A client sends the same queries to both in turns, with up to 32 at the same time. The figure is the processor time of the
server, so other load on the machine matters little. Without `coredns` in PATH, only our server is measured. Exits with 1
if one processor answers fewer than 20,000 queries of the cluster's names or of cached names in a second.

Both forward to a third process, whose time does not count. A cached name's response lasts for one second, until its TTL
changes. That row therefore falls sharply on a busy machine.
"""

import argparse
import shutil
import socket
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from measuring import Figures, cpu_s, free_port, medians_of, process, server_python
from reporting.table import Row, fill, report

from k8sfromscratch import Cluster
from k8sfromscratch.core.protocols.dns.message import Query, build_query
from k8sfromscratch.core.protocols.dns.names import Name
from k8sfromscratch.core.protocols.dns.records import IN, A

WINDOW = 32
ROWS = (
    Row("cluster", "a Service", "/s", limit=20_000),
    Row("endpoints", "a headless Service with 3 endpoints", "/s", limit=20_000),
    Row("cached", "names in the cache", "/s", limit=20_000),
    Row("new", "new names, which are forwarded", "/s", ratio=1.0),
)
NAMES = 1_000
NEW_NAMES = 5_000
START_S = 60.0
COREFILE = """
.:{port} {{
    kubernetes cluster.local {{
        {kubeconfig}
        ttl 30
    }}
    prometheus 127.0.0.1:0
    forward . 127.0.0.1:{other}
    cache 300 example
    loadbalance
}}
"""
OTHER_COREFILE = """
.:{other} {{
    template IN A {{
        answer "{{{{ .Name }}}} 300 IN A 192.0.2.1"
    }}
}}
"""
SERVICES = """
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {clusterIP: 10.96.0.20, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: db, labels: {kubernetes.io/service-name: db}}
addressType: IPv4
ports: [{name: "", port: 80, protocol: TCP}]
endpoints:
- {addresses: [10.244.1.2], conditions: {ready: true}}
- {addresses: [10.244.1.3], conditions: {ready: true}}
- {addresses: [10.244.1.4], conditions: {ready: true}}
"""


def build_packets(names: list[Name]) -> list[bytes]:
    return [build_query(Query(0, name, b"", A, IN, True, 512, edns=False), 0)[2:] for name in names]


def list_questions(turn: int) -> dict[str, list[bytes]]:
    """Returns the packets of each measurement without their identifiers. Names of `new` differ in each turn."""
    return {
        "cluster": build_packets([("web", "default", "svc", "cluster", "local")]),
        "endpoints": build_packets([("db", "default", "svc", "cluster", "local")]),
        "cached": build_packets([(f"n{i}", "example") for i in range(NAMES)]),
        "new": build_packets([(f"n{i}", f"t{turn}", "example") for i in range(NEW_NAMES)]),
    }


def connect(port: int) -> socket.socket:
    client = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    client.settimeout(1.0)
    client.connect(("127.0.0.1", port))
    return client


def ask(client: socket.socket, packets: list[bytes], count: int) -> None:
    """Sends `count` queries, and waits for their answers. Sends those again that the kernel has dropped."""
    for start in range(0, count, WINDOW):
        waiting = {i.to_bytes(2, "big"): packets[i % len(packets)] for i in range(start, min(start + WINDOW, count))}
        while waiting:
            for ident, packet in waiting.items():
                client.send(ident + packet)
            try:
                while waiting:
                    answer = client.recv(4096)
                    if answer[3] & 0xF:
                        raise SystemExit(f"the server answered with the code {answer[3] & 0xF}")
                    waiting.pop(answer[:2], None)
            except TimeoutError:
                continue


def wait_until_ready(client: socket.socket, log: Path) -> None:
    end_s = time.monotonic() + START_S
    while time.monotonic() < end_s:
        try:
            client.send(b"\0\1" + list_questions(0)["endpoints"][0])
            if client.recv(4096)[7]:
                return
        except OSError:
            pass
        time.sleep(0.1)
    raise SystemExit(f"the server does not answer: {log.read_text()}")


def measure(client: socket.socket, pid: int, queries: int, turn: int) -> Figures:
    """Returns the queries for each second of processor time."""
    found = {}
    for name, packets in list_questions(turn).items():
        count = len(packets) if name == "new" else queries
        if name != "new":
            ask(client, packets, len(packets))
        before_s = cpu_s(pid)
        ask(client, packets, count)
        found[name] = count / max(cpu_s(pid) - before_s, 0.01)
    return found


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--queries", type=int, default=20_000)
    arguments = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster = stack.enter_context(Cluster())
        (folder / "services.yaml").write_text(SERVICES)
        cluster.apply(folder / "services.yaml")
        log = stack.enter_context((folder / "log").open("wb"))
        ours = [*server_python(), "-m", "k8sfromscratch.components.dns", f"--kubeconfig={cluster.kubeconfig}"]
        commands, other = {"ours": ours}, free_port()
        (folder / "Corefile").write_text(OTHER_COREFILE.format(other=other))
        stack.enter_context(process([*ours, f"--conf={folder / 'Corefile'}", "--http-endpoints=false"], log))
        with connect(other) as client:
            wait_until_ready(client, folder / "log")
        if (coredns := shutil.which("coredns")) is not None:
            commands["CoreDNS"] = [coredns]
        servers: dict[str, tuple[socket.socket, int]] = {}
        for name, command in commands.items():
            port = free_port()
            option = f"kubeconfig {cluster.kubeconfig}" if name == "CoreDNS" else ""
            corefile = folder / f"Corefile-{name}"
            corefile.write_text(COREFILE.format(port=port, other=other, kubeconfig=option))
            flag = ["-conf", str(corefile)] if name == "CoreDNS" else [f"--conf={corefile}"]
            running = stack.enter_context(process([*command, *flag], log))
            client = stack.enter_context(connect(port))
            wait_until_ready(client, folder / "log")
            servers[name] = client, running.pid
        runs: dict[str, list[Figures]] = {name: [] for name in servers}
        for turn in range(arguments.rounds):
            for name, (client, pid) in servers.items():
                runs[name].append(measure(client, pid, arguments.queries, turn))
        medians = {name: medians_of(found) for name, found in runs.items()}
    rows = fill(ROWS, medians["ours"], medians.get("CoreDNS"))
    return int(not report(rows, "queries per second of processor time", "CoreDNS"))


if __name__ == "__main__":
    sys.exit(main())
