"""A Service with the protocol SCTP: by pod address, cluster address and node port, from a pod and from a machine.

The programs are Python of the pod's machine, because busybox has no SCTP. Machines that share the kernel of a host
without SCTP only show the rules of kube-proxy. `make nightly` runs this test on virtual machines, which have a kernel
of their own.
"""

import shlex
from typing import Any

import pytest

from k8sfromscratch.machine_tool.layout import PYTHON
from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE

PORT = 9999
FIND_SCTP = "modprobe sctp 2>/dev/null; grep --silent ^SCTP /proc/net/protocols && echo yes || true"
SERVE = f"""
import socket
listener = socket.socket(socket.AF_INET6, socket.SOCK_STREAM, socket.IPPROTO_SCTP)
listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
listener.bind(("::", {PORT}))
listener.listen()
print("listening", flush=True)
while True:
    connection, client = listener.accept()
    with connection:
        connection.sendall(f"{{socket.gethostname()}} answers {{client[0].removeprefix('::ffff:')}}".encode())
"""
FETCH = """
import socket, sys
family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
with socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_SCTP) as connection:
    connection.settimeout(30)
    connection.connect((sys.argv[1], int(sys.argv[2])))
    print(connection.recv(1000).decode())
"""


def run_python(code: str) -> str:
    return f"{PYTHON} -c {shlex.quote(code)}"


def build_pod(name: str, node: str, command: str) -> dict[str, Any]:
    """Returns a pod that runs the command with the files of its machine, and in the pod's network."""
    container = {
        "name": "app",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["chroot", "/host", "/bin/sh", "-c", command],
        "volumeMounts": [{"name": "host", "mountPath": "/host", "readOnly": True}],
    }
    spec = {
        "terminationGracePeriodSeconds": 0,
        "nodeSelector": {"kubernetes.io/hostname": node},
        "containers": [container],
        "volumes": [{"name": "host", "hostPath": {"path": "/"}}],
    }
    metadata = {"name": name, "labels": {"app": name}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


@pytest.mark.machine
def test_a_service_with_sctp(lab: Lab, namespace: Namespace) -> None:
    ports = [{"protocol": "SCTP", "port": 80, "targetPort": PORT}]
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "server"},
        "spec": {"type": "NodePort", "selector": {"app": "server"}, "ports": ports},
    }
    has_sctp = "yes" in lab.ssh(lab.workers[0], FIND_SCTP)
    serve = run_python(SERVE) if has_sctp else "sleep 86400"
    pods = build_pod("server", lab.workers[0], serve), build_pod("client", lab.workers[-1], "sleep 86400")
    namespace.apply(service, *pods)
    for pod in ("server", "client"):
        namespace.kubectl("wait", f"pod/{pod}", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    spec = namespace.get("service", "server")["spec"]
    address, node_port = spec["clusterIP"], spec["ports"][0]["nodePort"]
    family = "ip6" if ":" in address else "ip"
    wait_for_rule = (
        f"for i in $(seq 60); do nft get element {family} kube-proxy service-ips '{{ {address} . sctp . 80 }}' &&"
        " exit 0; sleep 0.5; done; exit 1"
    )
    for machine in lab.spec.machines:
        assert "goto service-" in lab.ssh(machine.name, wait_for_rule)
    if not has_sctp:
        return
    pod_address = namespace.get("pod", "server")["status"]["podIP"]
    client_address = namespace.get("pod", "client")["status"]["podIP"]
    from_pod = ("exec", "client", "--", "chroot", "/host", PYTHON, "-c", FETCH)
    lab.wait_until(lambda: "listening" in namespace.kubectl("logs", "server"), "the server listens")
    assert namespace.kubectl(*from_pod, pod_address, str(PORT)).split()[::2] == ["server", client_address]
    assert namespace.kubectl(*from_pod, address, "80").startswith("server answers ")
    fetch = run_python(FETCH)
    assert lab.ssh(lab.masters[0], f"{fetch} {address} 80").startswith("server answers ")
    for worker in lab.workers:
        node = lab.node_address(worker)
        assert lab.ssh(lab.masters[0], f"{fetch} {node} {node_port}").startswith("server answers ")
