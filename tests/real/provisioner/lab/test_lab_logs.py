"""`kfs logs` follows a pod while its container and its kubelet are restarted, and reads the journals of the machines."""

import re
import subprocess
import sys

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import idle

COUNT = (
    "i=$(cat /data/last 2>/dev/null || echo 0); while :; do i=$((i+1)); echo $i; echo $i > /data/next;"
    " mv /data/next /data/last; [ $i = 15 ] && exit 1; sleep 0.05; done"
)
"""Prints 1, 2, 3, … and continues after its only restart."""
LAST = "/var/lib/kubelet/pods/*/volumes/kubernetes.io~empty-dir/data/last"
"""The last number, on the pod's node."""


def test_no_line_is_lost_or_repeated_after_restarts(lab: Lab, namespace: Namespace) -> None:
    pod = idle("counter")
    (container,) = pod["spec"]["containers"]
    container |= {"command": ["sh", "-c", COUNT], "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    pod["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]
    namespace.apply(pod)
    command = [
        sys.executable,
        "-m",
        "k8sfromscratch.cli",
        "logs",
        "-f",
        "--since=1h",
        "counter",
        f"-n={namespace.name}",
    ]
    with subprocess.Popen(
        [*command, f"--kubeconfig={lab.provider.kubeconfig}"], stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        received, end = [], 0
        try:
            for line in process.stdout:
                received.append(int(line.split()[-1]))
                if len(received) == 25:
                    node = namespace.get("pod", "counter")["spec"]["nodeName"]
                    # The lines after this number can only come from the new process of the kubelet.
                    end = int(lab.ssh(node, f"systemctl restart kubelet && cat {LAST}")) + 10
                if end and received[-1] >= end:
                    break
        finally:
            process.terminate()
    assert received == list(range(1, end + 1))


def test_the_journals_of_all_nodes(lab: Lab) -> None:
    command = [sys.executable, "-m", "k8sfromscratch.cli", "logs", "--node=all", "--unit=kubelet,kube-apiserver"]
    done = subprocess.run(
        [*command, "--tail=2", f"--kubeconfig={lab.provider.kubeconfig}"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    sources = {line.split()[0] for line in done.stdout.splitlines()}
    assert sources == {f"{machine.name}/kubelet" for machine in lab.spec.machines} | {
        f"{master}/kube-apiserver" for master in lab.masters
    }
    query = f"/api/v1/nodes/{lab.masters[0]}/proxy/logs/?query=kubelet&pattern=starting"
    assert f"starting on node {lab.masters[0]}" in lab.kubectl("get", "--raw", query)
    query = f"/api/v1/nodes/{lab.workers[0]}/proxy/logs/?query=containerd&pattern=starting&tailLines=1"
    assert re.match(r"\w{3} \d\d [\d:.]+ \S+ containerd\[\d+\]: .*starting", lab.kubectl("get", "--raw", query))
