"""Measures how fast `kfs up` starts, beside the programs that envtest starts: upstream's apiserver with etcd.

    python benchmarks/bench_start.py [--runs 5]

`kfs up` also runs the controllers, the scheduler and a node, so that the first Deployment gets a running pod. Upstream's
kube-apiserver is measured if it is in PATH. The first start is not measured, because it compiles the modules.
"""

import argparse
import asyncio
import http.client
import json
import ssl
import tempfile
import time
from pathlib import Path
from typing import Any

from measuring import Figures, cpu_s, free_port, medians_of, process, rss_mb, server_python
from peers.apiservers import Peer, running, upstream_apiserver
from reporting.table import Row, fill, report

from k8sfromscratch import Cluster

FURTHER_CLUSTERS = 6
"""A full garbage collection slows every second or third start, so the figure is a mean."""
TOKEN = "bench"
WITHIN_S = 60.0
LOOK_S = 0.005
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}
DEPLOYMENT = {"metadata": {"name": "web"}, "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE}}
ROWS = (
    Row("ready_s", "until /readyz answers", "s"),
    Row("cpu_s", "processor time until ready", "s"),
    Row("pod_s", "from then until the first Deployment's pod runs", "s"),
    Row("rss_mb", "memory", "MB"),
    Row("second_s", "one more cluster in the same process", "s"),
)


def request(port: int, path: str, body: Any = None) -> Any:
    """Returns the parsed answer, or None without an answer or with an error."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the default context needs 25 ms to load the system's CAs
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the CA does not exist before the start
    connection = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=10)
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    try:
        connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        text = answer.read()
        return (json.loads(text) if text.startswith(b"{") else text) if answer.status < 300 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def until(check: Any) -> float:
    """Waits until the function returns a true value. Returns the elapsed seconds."""
    started_s = time.monotonic()
    while not check():
        if time.monotonic() - started_s > WITHIN_S:
            raise SystemExit(f"the cluster did not get ready within {WITHIN_S:.0f} s")
        time.sleep(LOOK_S)
    return time.monotonic() - started_s


def measure_ours(folder: Path) -> Figures:
    port = free_port()
    command = [*server_python(), "-m", "k8sfromscratch.cli", "up", f"--port={port}", f"--token={TOKEN}"]

    def has_running_pod() -> bool:
        pods = (request(port, "/api/v1/namespaces/default/pods") or {"items": []})["items"]
        return any(pod["status"].get("phase") == "Running" for pod in pods)

    with (folder / "log").open("wb") as log, process(command, log) as up:
        ready_s = until(lambda: request(port, "/readyz"))
        spent_s = cpu_s(up.pid)
        pod_s = until(lambda: request(port, "/apis/apps/v1/namespaces/default/deployments", DEPLOYMENT))
        pod_s += until(has_running_pod)
        return {"ready_s": ready_s, "cpu_s": spent_s, "pod_s": pod_s, "rss_mb": rss_mb(up.pid)}


def measure_upstream(folder: Path) -> Figures:
    with running(Peer.UPSTREAM, folder) as cluster:
        memory_mb = cluster.rss_mb() + rss_mb(cluster.etcd.pid)
        return {"ready_s": cluster.ready_s, "cpu_s": cluster.ready_cpu_s, "rss_mb": memory_mb}


async def measure_second_cluster() -> float:
    async with Cluster() as first:
        await first.wait_for("deployment/coredns", "Available", namespace="kube-system")
        total_s = 0.0
        for _ in range(FURTHER_CLUSTERS):
            started_s = time.monotonic()
            async with Cluster():
                total_s += time.monotonic() - started_s
        return total_s / FURTHER_CLUSTERS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=5)
    runs = parser.parse_args().runs
    ours, upstream = [], []
    with tempfile.TemporaryDirectory() as folder:
        measure_ours(Path(folder))
    for _ in range(runs):
        with tempfile.TemporaryDirectory() as folder:
            ours.append({**measure_ours(Path(folder)), "second_s": asyncio.run(measure_second_cluster())})
        if upstream_apiserver():
            with tempfile.TemporaryDirectory() as folder:
                upstream.append(measure_upstream(Path(folder)))
    report(fill(ROWS, medians_of(ours), medians_of(upstream) if upstream else None))


if __name__ == "__main__":
    main()
