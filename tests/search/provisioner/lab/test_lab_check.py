"""`kfs cluster check` names the cause of each fault of `check_faults.yaml`, and leaves nothing behind."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.machine_tool.check_pods.pod_test_objects import LABEL
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.provisioner.lab.fixtures import Lab

FAULTS = yaml.safe_load(Path(__file__).with_name("check_faults.yaml").read_text())
CHECK = [
    sys.executable,
    "-m",
    "k8sfromscratch.cli",
    "cluster",
    "check",
    "--json",
    f"--file={ROOT}/inventories/lab.yaml",
]


def list_failures(lab: Lab) -> list[str]:
    findings = json.loads(subprocess.run(CHECK, capture_output=True, check=False).stdout)["findings"]
    print(*findings, sep="\n")
    assert not lab.kubectl("get", "namespaces", f"--selector={LABEL}", "--output=name")
    return [f"{finding['cause']}: {finding['remedy']}" for finding in findings if not finding["is_warning"]]


def perform(lab: Lab, fault: dict[str, Any], step: str) -> None:
    if fault.get("on worker"):
        lab.ssh(lab.workers[0], fault[step])
    else:
        lab.kubectl(*fault[step].split(), stdin=json.dumps(fault.get("manifest")))


def test_the_lab_is_healthy(lab: Lab) -> None:
    assert list_failures(lab) == []


@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", FAULTS)
def test_it_names_the_cause(lab: Lab, name: str) -> None:
    fault = FAULTS[name]
    perform(lab, fault, "plant")
    try:
        (failure,) = list_failures(lab)
    finally:
        perform(lab, fault, "repair")
    assert re.match(fault["cause"], failure)
