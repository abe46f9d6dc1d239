"""A machine has swap space, which other programs use and pods do not.

Machines that share this host's kernel would change the host, so they only show the pod's limit. `make nightly` runs this
test on virtual machines.
"""

import json
from collections.abc import Iterator

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE

FILE = "/var/swap-of-a-test"
LIMIT_MIB = 16
FILL = f"dd if=/dev/zero of=/dev/null bs={2 * LIMIT_MIB}M count=1"


@pytest.fixture
def worker(lab: Lab) -> Iterator[str]:
    name = lab.workers[0]
    if lab.ssh(name, "systemd-detect-virt --container || true").strip() != "none":
        yield name
        return
    lab.ssh(name, f"umask 077 && fallocate --length=128M {FILE} && mkswap {FILE} && swapon {FILE}")
    try:
        assert "1+0 records out" in lab.ssh(name, f"systemd-run --scope -p MemoryMax={LIMIT_MIB}M {FILL} 2>&1")
        yield name
    finally:
        lab.ssh(name, f"swapoff {FILE} && rm {FILE}")


@pytest.mark.machine
def test_a_pod_above_its_limit_is_killed_instead_of_using_swap(worker: str, namespace: Namespace) -> None:
    container = {
        "name": "fill",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": FILL.split(),
        "resources": {"limits": {"memory": f"{LIMIT_MIB}Mi"}},
    }
    spec = {"nodeName": worker, "restartPolicy": "Never", "containers": [container]}
    namespace.kubectl("run", "fill", f"--image={IMAGE}", f"--overrides={json.dumps({'spec': spec})}")
    ended = "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}"
    namespace.kubectl("wait", "pod/fill", f"--for={ended}", "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("get", "pod/fill", f"--output={ended}") == "137"
