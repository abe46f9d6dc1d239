"""The limits of a container, with the machine's own runtime and cgroups. The tests of the kubelet use only runc."""

import json

import pytest

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle

READ_LIMIT = "cd /sys/fs/cgroup; cat memory.max 2>/dev/null || cat memory/memory.limit_in_bytes"
STATUS = "jsonpath={.status.containerStatuses[0]"


@pytest.mark.machine
def test_a_container_is_resized_and_then_killed_above_its_limit(lab: Lab, namespace: Namespace) -> None:
    def wait_for(condition: str) -> None:
        namespace.kubectl("wait", "pod/limited", f"--for={condition}", "--timeout=60s", timeout_s=70)

    def run(command: str) -> str:
        return namespace.kubectl("exec", "limited", "--", "sh", "-c", command)

    pod = idle("limited", node=lab.workers[0])
    pod["spec"]["restartPolicy"] = "Never"
    pod["spec"]["containers"][0] |= {
        "command": [
            "sh",
            "-c",
            "until [ -e /fill ]; do sleep 1; done; exec dd if=/dev/zero of=/dev/null bs=99M count=1",
        ],
        "resources": {"limits": {"memory": "32Mi"}},
    }
    namespace.apply(pod)
    wait_for("condition=Ready")
    assert int(run(READ_LIMIT)) == 32 * 2**20

    larger = {"spec": {"containers": [{"name": "shell", "resources": {"limits": {"memory": "48Mi"}}}]}}
    namespace.kubectl("patch", "pod/limited", "--subresource=resize", f"--patch={json.dumps(larger)}")
    wait_for(STATUS + ".resources.limits.memory}=48Mi")
    assert int(run(READ_LIMIT)) == 48 * 2**20

    # The command can end together with its container.
    namespace.kubectl("exec", "limited", "--", "touch", "/fill", check=False)
    wait_for(STATUS + ".state.terminated.exitCode}=137")
