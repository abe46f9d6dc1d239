"""Measures how fast the address of a load balancer answers: for a new Service, and after its node has lost its power.

    python benchmarks/bench_load_balancers.py

It creates a separate lab, and runs two of the lab's tests, which record these times. Needs root and an idle host. Exits
with 1 if a goal is missed.
"""

import os
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ElementTree
from pathlib import Path

from bench_lab import OWN, ROOT, Lab
from reporting.table import Row, fill, report

FILE = "tests/real/provisioner/lab/network/test_lab_load_balancers.py"
TESTS = ("test_the_host_reaches_an_exposed_deployment", "test_another_node_takes_the_address_of_a_powered_off_one")
ROWS = (
    Row("first_answer_s", "new Service, until its address answers", "s", limit=3),
    Row("failover_s", "longest pause after the loss of the announcing node", "s", limit=2),
)


def measure(lab: Lab, results: Path) -> dict[str, float]:
    command = [sys.executable, "-m", "pytest", f"--junitxml={results}", *(f"{FILE}::{test}" for test in TESTS)]
    subprocess.run(command, cwd=ROOT, env=lab.environment | {"KFS_REQUIRE": "all"}, check=True)
    properties = ElementTree.parse(results).iter("property")
    return {element.attrib["name"]: float(element.attrib["value"]) for element in properties}


def main() -> int:
    if os.geteuid() != 0:
        print("bench_load_balancers: needs root, for nspawn machines", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        lab = Lab(Path(directory) / "clusters" / OWN["LAB_NAME"], 2)
        try:
            lab.apply()
            figures = measure(lab, Path(directory) / "results.xml")
        finally:
            lab.destroy()
    return 0 if report(fill(ROWS, figures)) else 1


if __name__ == "__main__":
    sys.exit(main())
