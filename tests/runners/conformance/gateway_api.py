"""Runs the Gateway API's conformance suite against the lab's GatewayClass, with the features that this class reports."""

import os
import re
import subprocess
from pathlib import Path

from k8sfromscratch.core.network.ingress.references import DEFAULT_CLASS
from k8sfromscratch.provisioning.providers.base import Provider
from tests.runners.conformance.suite import Result

PROGRAM = "gateway.test"
PROGRAMS = (PROGRAM, "echo-basic", "coredns")
REGISTRY = "registry.k8s.io"
TAG = "[sig-network] [Gateway API]"
"""The names of its results begin with this."""
_OUTCOMES = {"PASS": "passed", "FAIL": "failed", "SKIP": "skipped"}
_RESULT = re.compile(r"^ +--- (PASS|FAIL|SKIP): TestConformance/(\w+) \(([\d.]+)s\)$", re.MULTILINE)


def run_suite(folder: Path, provider: Provider, log: Path) -> list[Result]:
    """Returns nothing if the suite could not prepare its Gateways. The nodes must reach the mirror with the images."""
    command = (
        *(folder / PROGRAM, "-test.v", "-test.timeout=1h", f"-gateway-class={DEFAULT_CLASS}"),
        "-conformance-profiles=GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS",
        f"-usable-address={provider.spec.load_balancer_ranges.partition(',')[0].partition('-')[2]}",
        "-unusable-address=203.0.113.1",
    )
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("wb") as output:
        environment = os.environ | {"KUBECONFIG": str(provider.kubeconfig)}
        subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False)
    return read_log(log.read_text(), log.name)


def read_log(text: str, log: str) -> list[Result]:
    """Returns the results of the tests. Those of their parts are in the log."""
    reasons = {"SKIP": "The GatewayClass does not report its feature", "FAIL": f"See {log}"}
    return [
        Result(f"{TAG} {name}", _OUTCOMES[word], float(seconds), log, reasons.get(word, ""))
        for word, name, seconds in _RESULT.findall(text)
    ]
