"""A load that shows what users notice of a change: requests through a Service with two pods, and writes to the API.

with under_load(cluster, "worker-1") as load:
    cluster.apply()
    assert load.take().failed_requests == []
"""

import base64
import http.client
import json
import ssl
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import yaml

from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import service, web

PAUSE_S, TIMEOUT_S = 0.1, 10
NODE_PORT = 30080


@dataclass
class Period:
    requests: int = 0
    failed_requests: list[str] = field(default_factory=list)
    longest_gap_s: float = 0.0
    """The longest time between two acknowledged writes."""


class Load:
    """The writer reads the kubeconfig again if a write fails, and tries each of its servers, as a load balancer would."""

    def __init__(self, cluster: Any, address: str) -> None:
        self.cluster, self.address = cluster, address
        self.acknowledged: list[str] = []
        """Names of the ConfigMaps that the API has created."""
        self.stopping = threading.Event()
        self._period, self._written_s = Period(), time.monotonic()

    def take(self) -> Period:
        """Returns what has happened since the last call."""
        period, self._period = self._period, Period()
        period.longest_gap_s = max(period.longest_gap_s, time.monotonic() - self._written_s)
        self._written_s = time.monotonic()
        return period

    def request_often(self) -> None:
        while not self.stopping.wait(PAUSE_S):
            self._period.requests += 1
            if problem := self.request():
                self._period.failed_requests.append(f"{time.strftime('%X')} {problem}")

    def request(self) -> str:
        try:
            with closing(http.client.HTTPConnection(self.address, NODE_PORT, timeout=TIMEOUT_S)) as connection:
                connection.request("GET", "/")
                status = connection.getresponse().status
        except (OSError, http.client.HTTPException) as error:
            return repr(error)
        return "" if status == 200 else f"status {status}"

    def write_often(self) -> None:
        servers: list[http.client.HTTPSConnection] = []
        while not self.stopping.wait(PAUSE_S):
            servers = servers or self._connect()
            name = f"write-{time.time_ns()}"
            body = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
            try:
                servers[0].request(
                    "POST", "/api/v1/namespaces/default/configmaps", body, {"Content-Type": "application/json"}
                )
                answer = servers[0].getresponse()
                is_created = bool(answer.read()) and answer.status == 201
            except (OSError, IndexError, http.client.HTTPException):
                is_created = False
            if is_created:
                self.acknowledged.append(name)
                self._period.longest_gap_s = max(self._period.longest_gap_s, time.monotonic() - self._written_s)
                self._written_s = time.monotonic()
            elif servers:
                servers.pop(0).close()
        for server in servers:
            server.close()

    def _connect(self) -> list[http.client.HTTPSConnection]:
        if not self.cluster.kubeconfig.exists():
            return []
        config = yaml.safe_load(self.cluster.kubeconfig.read_text())
        user, authority = config["users"][0]["user"], config["clusters"][0]["cluster"]["certificate-authority-data"]
        tls = ssl.create_default_context(cadata=base64.b64decode(authority).decode())
        with tempfile.NamedTemporaryFile() as pair:
            pair.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
            pair.flush()
            tls.load_cert_chain(pair.name)
        servers = dict.fromkeys(urlsplit(each["cluster"]["server"]).netloc for each in config["clusters"])
        return [http.client.HTTPSConnection(server, timeout=TIMEOUT_S, context=tls) for server in servers]

    def wait_for_service(self, timeout_s: float = 300) -> None:
        wait_until(lambda: not self.request(), timeout_s)

    def list_lost_writes(self, acknowledged: list[str] | None = None) -> list[str]:
        wanted = list(self.acknowledged if acknowledged is None else acknowledged)
        found = set(self.cluster.kubectl("get", "configmaps", "--output=name").split())
        return [name for name in wanted if f"configmap/{name}" not in found]


def deploy_application(cluster: Any) -> None:
    """The pods end some seconds after their endpoints, as those of any application must that may lose no request."""
    deployment, balanced = web("web"), service("web", kind="NodePort")
    pod = deployment["spec"]["template"]["spec"]
    pod["terminationGracePeriodSeconds"] = 6
    pod["containers"][0]["image"] = cluster.busybox
    pod["containers"][0]["lifecycle"] = {"preStop": {"sleep": {"seconds": 4}}}
    pod["containers"][0]["readinessProbe"] |= {"periodSeconds": 2, "timeoutSeconds": TIMEOUT_S}
    balanced["spec"]["ports"][0]["nodePort"] = NODE_PORT
    budget = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}},
    }
    cluster.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all([deployment, balanced, budget]))
    cluster.kubectl("rollout", "status", "deployment/web", "--timeout=300s")


@contextmanager
def under_load(cluster: Any, node: str) -> Iterator[Load]:
    """Sends the requests to the node port of `node`."""
    deploy_application(cluster)
    addresses = cluster.get("node", node)["status"]["addresses"]
    load = Load(cluster, next(each["address"] for each in addresses if each["type"] == "InternalIP"))
    load.wait_for_service()
    threads = [threading.Thread(target=work) for work in (load.request_often, load.write_often)]
    load.take()
    for thread in threads:
        thread.start()
    try:
        yield load
    finally:
        load.stopping.set()
        for thread in threads:
            thread.join()
