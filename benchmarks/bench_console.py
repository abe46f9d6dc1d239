"""Measures how long the web console needs until it shows a cluster with 1,000 pods. The limit is one second.

make console && python benchmarks/bench_console.py [--runs 5]
"""

import argparse
import shutil
import statistics

from playwright.sync_api import Browser

from k8sfromscratch import Cluster
from tests.support.programs.console_page import Console, open_page, run_chromium, run_console

PODS = 1000
NODES = 12
LIMIT_S = 1.0
READY_S = 600
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}
DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {"replicas": PODS, "selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE},
}


def measure(browser: Browser, console: Console, runs: int) -> list[float]:
    """Returns the seconds from the start of each navigation until all pods are displayed."""
    with open_page(browser, console) as page:
        last_pod = page.locator(".pod").nth(PODS - 1)
        last_pod.wait_for()
        times = []
        for _ in range(runs):
            page.reload()
            last_pod.wait_for()
            times.append(page.evaluate("performance.now()") / 1000)
        return times


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5)
    runs = parser.parse_args().runs
    program = shutil.which("chromium")
    if program is None:
        raise SystemExit("the program chromium is missing: scripts/system-packages chromium")
    with Cluster(nodes=NODES) as cluster:
        cluster.apply(DEPLOYMENT)
        cluster.wait_for("deployment/web", "Available", timeout_s=READY_S)
        with run_console(cluster.kubeconfig) as console, run_chromium(program) as browser:
            times = measure(browser, console, runs)
    median_s = statistics.median(times)
    print(f"{PODS} pods are displayed after {median_s:.2f} s (from {min(times):.2f} to {max(times):.2f} s)")
    return int(median_s > LIMIT_S)


if __name__ == "__main__":
    raise SystemExit(main())
