"""Installs an application in a namespace of its name, from our manifest or from its published chart."""

import json
import os
import secrets
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs import clients
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.fixtures import Lab, Namespace

MANIFESTS = Path(__file__).with_name("manifests")
VALUES = Path(__file__).with_name("values")
EXAMPLES = ROOT / "examples" / "applications"
START_S = int(os.environ.get("KFS_START_S", "300"))
"""Limits each wait for programs that start. The largest need a minute on a busy machine."""
_HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def find_chart(name: str) -> Path | None:
    """Returns the folder of the published chart, or None if the application is installed from our manifest."""
    if not os.environ.get("KFS_CHARTS") or not (VALUES / f"{name}.yaml").exists():
        return None
    return Path(os.environ["KFS_CHARTS"], name)


def request(url: str, method: str = "GET", body: object = None, *, timeout_s: float = 60, **headers: str) -> str:
    """Returns the body of the response. Raises OSError unless the request succeeds."""
    data = None if body is None else json.dumps(body).encode()
    with _HTTP.open(urllib.request.Request(url, data, headers, method=method), timeout=timeout_s) as response:
        return response.read().decode()


def try_request(url: str, **headers: str) -> str:
    """Returns the body of the response, or an empty string if the request fails."""
    try:
        return request(url, timeout_s=3, **headers)
    except OSError:
        return ""


class Application(Namespace):
    def install(self, cleanup: ExitStack) -> None:
        """Waits until all workloads are ready. `cleanup` prints their logs and removes them."""
        self.wait_for(f"namespace/{self.name}", "delete")  # of an earlier test
        self.lab.kubectl("create", "namespace", self.name)
        cleanup.callback(self.lab.kubectl, "delete", "namespace", self.name, "--wait=false")
        if chart := find_chart(self.name):
            cleanup.callback(self._run_helm, "uninstall", self.name, "--ignore-not-found")
            cleanup.callback(self._print_state)
            self._run_helm("install", self.name, str(chart), f"--values={VALUES / self.name}.yaml")
        else:
            (manifest,) = [file for folder in (MANIFESTS, EXAMPLES) for file in folder.glob(f"{self.name}.yaml")]
            cleanup.callback(self.kubectl, "delete", f"--filename={manifest}", "--ignore-not-found", "--wait=false")
            cleanup.callback(self._print_state)
            self.kubectl("create", "secret", "generic", self.name, f"--from-literal=password={secrets.token_hex()}")
            self.kubectl("apply", f"--filename={manifest}")
        self.wait_for_workloads()

    def wait_for_workloads(self) -> None:
        for name in self.kubectl("get", "deployments,statefulsets,daemonsets", "--output=name").split():
            self.kubectl("rollout", "status", name, f"--timeout={START_S}s", timeout_s=START_S + 10)

    def wait_for(self, name: str, condition: str) -> None:
        """Waits with a condition of `kubectl wait`."""
        self.kubectl("wait", name, f"--for={condition}", f"--timeout={START_S}s", timeout_s=START_S + 10)

    def wait_until(self, holds: Callable[..., object], *arguments: object, timeout_s: float = START_S) -> None:
        """Calls `holds` with the arguments until it returns a true value."""
        wait_until(lambda: holds(*arguments), timeout_s)

    def run(self, pod: str, *command: str, **options: Any) -> str:
        """Runs a command in a pod, and returns its standard output."""
        return self.kubectl("exec", "--stdin", pod, "--", *command, timeout_s=START_S, **options)

    def find_address(self, name: str) -> str:
        """Waits for the external address of a Service or an Ingress."""
        self.wait_for(name, "jsonpath={.status.loadBalancer.ingress[0].ip}")
        return self.get(name)["status"]["loadBalancer"]["ingress"][0]["ip"]

    def around_restart(self) -> Iterator[str]:
        """Yields `before`, restarts the apiservers, and yields `after`. Then checks that no container has restarted."""
        yield "before"
        before = self._count_restarts()
        for master in self.lab.masters:
            self.lab.ssh(master, "systemctl restart kube-apiserver")
        self.wait_until(is_ready, self.lab)
        # An apiserver that stops leaves its Service. A node rejects connections until its proxy has seen the return.
        connect = f"until bash -c '</dev/tcp/{self.lab.spec.api_service_address}/443'; do sleep 0.5; done"
        for worker in self.lab.workers:
            self.lab.ssh(worker, connect)
        yield "after"
        assert [key for key, count in self._count_restarts().items() if count > before.get(key, 0)] == []

    def _count_restarts(self) -> dict[tuple[str, str], int]:
        return {
            (pod["metadata"]["name"], container["name"]): container["restartCount"]
            for pod in self.get("pods")["items"]
            for container in pod["status"].get("containerStatuses", [])
        }

    def _run_helm(self, *words: str) -> None:
        options = (f"--kubeconfig={self.lab.provider.kubeconfig}", f"--namespace={self.name}", f"--timeout={START_S}s")
        subprocess.run([clients.ensure("helm"), *words, *options], check=True)

    def _print_state(self) -> None:
        """pytest shows this output if the test has failed."""
        print(self.kubectl("get", "pods", "--output=wide"), self.kubectl("events", "--types=Warning"))
        print(self.kubectl("logs", "--selector=!absent", "--all-containers", "--prefix", "--tail=30", check=False))


def is_ready(lab: Lab) -> bool:
    return lab.kubectl("get", "--raw=/readyz", "--request-timeout=5s", check=False) == "ok"
