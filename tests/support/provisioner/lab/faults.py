"""Helpers that several tests share. Subject: lab, faults."""

import subprocess

from tests.support.provisioner.lab.fixtures import Lab


def apiserver_is_ready(lab: Lab) -> None:
    """Reads /readyz until it succeeds, because `kubectl wait` cannot wait for it."""
    program, limit_s = " ".join(lab._kubectl), 60 * lab.timeout_factor
    asked = f"until {program} get --raw /readyz; do sleep 0.2; done"
    done = subprocess.run(["timeout", str(limit_s), "sh", "-c", asked], capture_output=True, check=False)
    assert done.returncode == 0, f"the apiserver is not ready {limit_s} s after the kill"
