"""A worker that is shut down ends its pods first, if the kubelet has a grace period for this."""

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE

DROP_IN = "/run/systemd/system/kubelet.service.d/shutdown.conf"
"""systemd forgets it when the machine stops."""
FLAGS = "--shutdown-grace-period=20s --shutdown-grace-period-critical-pods=10s"
END = "trap 'sleep 1; exit 0' TERM; sleep 86400 & wait"


def start_pod(namespace: Namespace, name: str, node: str) -> None:
    container = {"name": "app", "image": IMAGE, "imagePullPolicy": "IfNotPresent", "command": ["sh", "-c", END]}
    spec = {"nodeName": node, "restartPolicy": "Never", "containers": [container]}
    namespace.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
    namespace.kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=60s", timeout_s=70)


def test_pods_end_before_their_worker_stops(lab: Lab, namespace: Namespace) -> None:
    worker = lab.workers[-1]
    start_pod(namespace, "early", worker)
    # In the compact layout, the last flags belong to flanneld.
    program = f"$(systemctl cat kubelet | sed -n '/^ExecStart=/,/[^\\\\]$/p' | sed '0,/--kubeconfig=/s//{FLAGS} &/')"
    lab.ssh(
        worker,
        f'mkdir -p $(dirname {DROP_IN}); printf "[Service]\\nExecStart=\\n%s\\nTimeoutStopSec=60\\n" "{program}"'
        f" >{DROP_IN}; systemctl daemon-reload; systemctl restart kubelet",
    )
    start_pod(namespace, "late", worker)
    machine = lab.spec.machine(worker)
    lab.provider.stop(machine)
    try:
        for name in ("early", "late"):
            status = namespace.get("pod", name)["status"]
            assert (status["phase"], status["reason"]) == ("Failed", "Terminated"), status
            assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 0
    finally:
        lab.start_worker(worker)
