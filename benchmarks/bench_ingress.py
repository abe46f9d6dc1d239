"""Compares requests through the Ingress controller's nginx with the same nginx configured by hand.

    wrk ─► nginx ─► two endpoints of an application that answers with constant text (another nginx)

    python benchmarks/bench_ingress.py [--rounds 7] [--seconds 3] [--ingresses 100]

Both have one worker, write the same access log, and send the same headers to the application. Rounds alternate, so that
other load affects both. Exits with 1 if a goal is missed.
"""

import argparse
import asyncio
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from measuring import Figures, cpu_s, free_port, medians_of, process
from reporting.table import Row, fill, report

from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.decisions.ingresses.routes import build_routing
from k8sfromscratch.components.ingress.nginx import Nginx

CONNECTIONS = 32
HOST = "app-7.example"
ROWS = (
    Row("per_s", "requests", "/s", ratio=0.9),
    Row("cpu_us", "processor time of nginx for a request", "µs", ratio=1.11),
)
COMMON = """
worker_processes 1;
daemon off;
pid {directory}/pid;
user root;
error_log stderr warn;
events {{ worker_connections 1024; }}
"""
APPLICATION = """
http {{
    access_log off;
    keepalive_requests 1000000;
    server {{ listen 127.0.0.1:{first}; listen 127.0.0.1:{second}; location / {{ return 200 "{body}"; }} }}
}}
"""
BY_HAND = """
http {{
    access_log {directory}/access.log combined buffer=32k flush=1s;
    upstream app {{ server 127.0.0.1:{first}; server 127.0.0.1:{second}; keepalive 320; }}
    server {{
        listen {port};
        server_name {host};
        location / {{
            proxy_http_version 1.1;
            proxy_buffering off;
            proxy_set_header Connection "";
            proxy_set_header Host $http_host;
            proxy_set_header X-Request-ID $request_id;
            proxy_set_header X-Real-IP $remote_addr;
            proxy_set_header X-Forwarded-For $remote_addr;
            proxy_set_header X-Forwarded-Host $http_host;
            proxy_set_header X-Forwarded-Port $server_port;
            proxy_set_header X-Forwarded-Proto $scheme;
            proxy_set_header X-Forwarded-Scheme $scheme;
            proxy_set_header X-Scheme $scheme;
            proxy_pass http://app;
        }}
    }}
}}
"""


@contextmanager
def plain_nginx(directory: Path, text: str, **values: object) -> Iterator[int]:
    """Runs nginx with this configuration. Yields the process id of its master."""
    directory.mkdir()
    config = directory / "nginx.conf"
    config.write_text((COMMON + text).format(directory=directory, **values))
    argv = ["nginx", "-p", f"{directory}/", "-c", str(config), "-e", "stderr"]
    with (directory / "log").open("wb") as log, process(argv, log) as master:
        yield master.pid


@contextmanager
def ingress_nginx(directory: Path, ports: tuple[int, int], port: int, count: int) -> Iterator[int]:
    """Runs the nginx of the Ingress controller with `count` Ingresses. Yields the process id of its master."""
    paths = [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "app", "port": {"number": 80}}}}]
    ingresses = [
        {
            "metadata": {"namespace": "default", "name": f"app-{number}"},
            "spec": {"rules": [{"host": f"app-{number}.example", "http": {"paths": paths}}]},
        }
        for number in range(count)
    ]
    endpoints = [{"ports": [{"port": each}], "endpoints": [{"addresses": ["127.0.0.1"]}]} for each in ports]
    cluster = ObjectLookup(lambda *_: {"spec": {"ports": [{"port": 80}]}}, lambda *_: endpoints, lambda *_: None)
    routing = build_routing(ingresses, cluster)
    nginx = Nginx("nginx", directory, NginxSettings(port, free_port(), workers="1"), directory / "requests")
    with asyncio.Runner() as runner:
        runner.run(nginx.check(routing))
        runner.run(nginx.load(routing))
        try:
            yield int((directory / "current" / "nginx.pid").read_text())
        finally:
            runner.run(nginx.stop())


def measure(port: int, master: int, seconds: int) -> Figures:
    (worker,) = (int(pid) for pid in Path(f"/proc/{master}/task/{master}/children").read_text().split())
    before_s = cpu_s(worker)
    argv = ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "-H", f"Host: {HOST}", f"http://127.0.0.1:{port}/"]
    shown = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    spent_s = cpu_s(worker) - before_s
    per_s, requests = re.search(r"Requests/sec:\s+([\d.]+)", shown), re.search(r"(\d+) requests in", shown)
    if "Non-2xx" in shown or "Socket errors" in shown or not per_s or not requests:
        raise SystemExit(shown)
    return {"per_s": float(per_s[1]), "cpu_us": spent_s / int(requests[1]) * 1e6}


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--ingresses", type=int, default=100)
    given = parser.parse_args()
    for program, package in (("wrk", "wrk"), ("nginx", "nginx libnginx-mod-http-lua")):
        if shutil.which(program) is None:
            print(f"Skipped: {program} is not installed (apt-get install {package})")
            return
    first, second, ours_port, plain_port = (free_port() for _ in range(4))
    with tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder, ExitStack() as stack:
        root, ports = Path(folder), {"first": first, "second": second}
        stack.enter_context(plain_nginx(root / "app", APPLICATION, body="x" * 100, **ports))
        plain = stack.enter_context(plain_nginx(root / "plain", BY_HAND, port=plain_port, host=HOST, **ports))
        ours = stack.enter_context(ingress_nginx(root / "ours", (first, second), ours_port, given.ingresses))
        targets = {"ours": (ours_port, ours), "plain": (plain_port, plain)}
        runs: dict[str, list[Figures]] = {name: [] for name in targets}
        for turn in range(given.rounds):
            for name in sorted(targets, reverse=turn % 2 == 1):
                runs[name].append(measure(*targets[name], given.seconds))
    if not report(fill(ROWS, medians_of(runs["ours"]), medians_of(runs["plain"])), peer="configured by hand"):
        sys.exit(1)


if __name__ == "__main__":
    main()
