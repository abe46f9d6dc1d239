"""Runs `pod_program` on some nodes, in the add-ons' image and in a namespace of its own. Runs on a master.

    namespace, Service, claim, Ingress ─► a pod on each node ─► exec: send and connect ─► logs: what has arrived ─► delete

It also deletes the namespace if the connection breaks, and those of runs whose master has lost its power.
`provisioning.check.decisions.pod_tests` interprets the result.
"""

import json
import signal
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from importlib.resources import files
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import status_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.core.backoff import pace_s
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import Api, Object, connect
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.pod_program import PORT

NAME = "kfs-check"
LABEL = "k8sfromscratch.io/check"
NAMESPACES = "/api/v1/namespaces"
INGRESS = "ingress-nginx-controller"
START_S = 60.0
ENDPOINTS_S = 30.0
REACH_S = 10.0
DELETE_S = 30.0
LIFE_S = 600
POLL_S = 0.3
"""The machine's `timeout_factor` multiplies these times."""
PROGRAM = [layout.PYTHON, "-I", "-S", "-c", "import os; exec(os.environ['PROGRAM'])"]


def run(nodes: Sequence[str], addons: Collection[str], timeout_factor: float) -> dict[str, Any]:
    """`addons` are some of `dns`, `ingress`, `volumes` and `metrics`. Each text in the result is an error, or empty:

    refused, volume, metrics
    pods        node → start, exec, logs, service, api, dns, ingress, `to NODE`; `mtu`; `received`: node → `small`, `full`
    left        the namespace, if it still exists
    """
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    test = PodTest(nodes, addons, timeout_factor)
    try:
        test.result["refused"] = _attempt(test.create)
        if not test.result["refused"]:
            test.run()
    finally:
        test.delete()
    return test.result


def _attempt(work: Callable[[], str | None]) -> str:
    try:
        return work() or ""
    except (ToolError, OSError) as error:
        return str(getattr(error, "reason", error))[-400:]


def build_pod(name: str, node: str, image: str, life_s: int) -> Object:
    """It meets the Pod Security Standard `restricted` and policies that demand limits, and fits on a full node."""
    container = {
        "name": "check",
        "image": image,
        "imagePullPolicy": "Never",
        "command": [*PROGRAM, "serve"],
        "env": [{"name": "PROGRAM", "value": files(__package__).joinpath("pod_program.py").read_text()}],
        "resources": {"requests": {"cpu": "0", "memory": "0"}, "limits": {"cpu": "1", "memory": "128Mi"}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec = {
        "containers": [container],
        "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"operator": "Exists"}],
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "serviceAccountName": NAME,
        "automountServiceAccountToken": False,
        "dnsConfig": {"options": [{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "1"}]},
        "restartPolicy": "Never",
        "activeDeadlineSeconds": life_s,
        "terminationGracePeriodSeconds": 1,
    }
    return {"metadata": {"name": name, "labels": {LABEL: ""}}, "spec": spec}


def list_serving_nodes(api: Api, namespace: str, service: str) -> set[str]:
    """Returns the nodes on which a Service has a ready endpoint."""
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    slices = api.list_items(f"{path}?labelSelector=kubernetes.io/service-name%3D{service}")
    endpoints = [endpoint for endpoint_slice in slices for endpoint in endpoint_slice.get("endpoints") or ()]
    return {endpoint.get("nodeName", "") for endpoint in endpoints if endpoint.get("conditions", {}).get("ready")}


class PodTest:
    def __init__(self, nodes: Sequence[str], addons: Collection[str], timeout_factor: float) -> None:
        self._nodes = nodes
        self._addons = addons
        self._timeout_factor = timeout_factor
        self._connect = cache(lambda _: connect(3 * REACH_S * timeout_factor))
        """Each thread has its own client."""
        self._api: Api = self._connect("")
        self._namespace = ""
        self._volume = ""
        self._targets: dict[str, tuple[str, int, str]] = {}
        self._addresses: dict[str, list[str]] = {}
        self.result: dict[str, Any] = {"pods": {node: {} for node in nodes}, "volume": "", "metrics": "", "left": ""}

    @property
    def _root(self) -> str:
        return f"{NAMESPACES}/{self._namespace}"

    def _get(self, path: str) -> Object:
        if (found := self._api.request("GET", path)) is None:
            raise ToolError(f"{path} does not exist")
        return dict(found)

    def _wait(self, within_s: float, find_problem: Callable[[], str]) -> str:
        until_s = time.monotonic() + within_s * self._timeout_factor
        while True:
            asked_s = time.monotonic()
            if not (problem := _attempt(find_problem)) or (now_s := time.monotonic()) >= until_s:
                return problem
            time.sleep(min(pace_s(POLL_S * self._timeout_factor, now_s - asked_s), POLL_S * self._timeout_factor**2))

    def create(self) -> None:
        api = self._api
        named = {"metadata": {"name": NAME}}
        life_s = round(LIFE_S * self._timeout_factor)
        for namespace in api.list_items(f"{NAMESPACES}?labelSelector={LABEL}"):
            old = namespace["metadata"]
            is_ours = old.get("generateName") == f"{NAME}-" and "deletionTimestamp" not in old
            if is_ours and time.time() - parse_time(old["creationTimestamp"]).timestamp() > life_s:
                api.request("DELETE", f"{NAMESPACES}/{old['name']}")
        image = self._get(f"{NAMESPACES}/kube-public/configmaps/kfs-agent")["data"]["image"]
        created = api.request("POST", NAMESPACES, {"metadata": {"generateName": f"{NAME}-", "labels": {LABEL: ""}}})
        self._namespace = created["metadata"]["name"]
        api.request("POST", f"{self._root}/serviceaccounts", named)
        spec = {"selector": {LABEL: ""}, "ports": [{"port": PORT}], "internalTrafficPolicy": "Local"}
        service = api.request("POST", f"{self._root}/services", {**named, "spec": spec})
        self._targets["service"] = service["spec"]["clusterIP"], PORT, NAME
        self._targets["api"] = self._get(f"{NAMESPACES}/default/services/kubernetes")["spec"]["clusterIP"], 443, ""
        if "dns" in self._addons:
            self._targets["dns"] = NAME, PORT, NAME
        if "ingress" in self._addons:
            self._create_ingress()
        if "volumes" in self._addons:
            self._create_claim()
        for node in self._nodes:
            api.request("POST", f"{self._root}/pods", build_pod(node, node, image, life_s))

    def _create_ingress(self) -> None:
        host = f"{self._namespace}.invalid"
        backend = {"service": {"name": NAME, "port": {"number": PORT}}}
        rule = {"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
        ingress = {"metadata": {"name": NAME}, "spec": {"ingressClassName": "nginx", "rules": [rule]}}
        self._api.request("POST", f"/apis/networking.k8s.io/v1/namespaces/{self._namespace}/ingresses", ingress)
        controller = self._get(f"{NAMESPACES}/kube-system/services/{INGRESS}")
        self._targets["ingress"] = controller["spec"]["clusterIP"], 80, host

    def _create_claim(self) -> None:
        metadata = {"name": NAME, "annotations": {"volume.kubernetes.io/selected-node": self._nodes[-1]}}
        size = {"requests": {"storage": "1Mi"}}
        spec = {"storageClassName": "local-path", "accessModes": ["ReadWriteOnce"], "resources": size}
        claim = self._api.request("POST", f"{self._root}/persistentvolumeclaims", {"metadata": metadata, "spec": spec})
        self._volume = f"/api/v1/persistentvolumes/pvc-{claim['metadata']['uid']}"

    def run(self) -> None:
        with ThreadPoolExecutor(len(self._nodes)) as pool:
            for key, step in (
                ("start", self._start),
                ("logs", self._listen),
                ("exec", self._exec),
                ("logs", self._read),
            ):
                pods = self.result["pods"]
                nodes = [node for node, pod in pods.items() if not any(map(pod.get, ("start", "logs", "exec")))]
                for node, problem in zip(nodes, pool.map(step, nodes), strict=True):
                    pods[node][key] = problem
        if self._volume:
            self.result["volume"] = self._wait(REACH_S, self._explain_claim)
        if "metrics" in self._addons:
            self.result["metrics"] = _attempt(self._read_metrics)

    def _read_metrics(self) -> None:
        self._get("/apis/metrics.k8s.io/v1beta1/nodes")

    def _explain_claim(self) -> str:
        is_bound = status_of(self._get(f"{self._root}/persistentvolumeclaims/{NAME}")).get("phase") == "Bound"
        return "" if is_bound else self._read_warning(self._api, NAME) or "it stays Pending"

    def _read_warning(self, api: Api, name: str) -> str:
        events = api.list_items(f"{self._root}/events?fieldSelector=type%3DWarning,involvedObject.name%3D{name}")
        return "".join(f"{event['reason']}: {event['message'][-300:]}" for event in events[-1:])

    def _start(self, node: str) -> str:
        """A pod that is only slow gets more time than one with a warning."""
        api = self._connect(node)

        def explain() -> str:
            pod = api.request("GET", f"{self._root}/pods/{node}") or {}
            status = status_of(pod)
            scheduled = condition_of(pod, "PodScheduled") or {"message": "no scheduler responds"}
            if status.get("phase") == "Running" and status.get("podIPs"):
                self._addresses[node] = [address["ip"] for address in status["podIPs"]]
                return ""
            states = [
                state for container in status.get("containerStatuses", ()) for state in container["state"].values()
            ]
            reasons = (source.get(key) for source in (scheduled, status, *states) for key in ("reason", "message"))
            return ": ".join(filter(None, reasons))[:300] or "its kubelet has not reported"

        for _ in range(round(START_S / REACH_S)):
            if not (problem := self._wait(REACH_S, explain)):
                break
            if warning := _attempt(lambda: self._read_warning(api, node)):
                return warning if problem == "ContainerCreating" else problem
        return problem

    def _read_log(self, node: str) -> list[str]:
        return (self._connect(node).request_text("GET", f"{self._root}/pods/{node}/log") or "").splitlines()

    def _listen(self, node: str) -> str:
        return self._wait(REACH_S, lambda: "" if self._read_log(node) else "the log is empty")

    def _explain_endpoints(self, node: str) -> str:
        api = self._connect(node)
        if node not in list_serving_nodes(api, self._namespace, NAME):
            return "the pod is not an endpoint"
        if "ingress" in self._addons and not list_serving_nodes(api, "kube-system", INGRESS):
            return "the ingress controller has not started"
        return ""

    def _exec(self, node: str) -> str:
        """Slow controllers do not use up the time for the connections. If they never act, the connections fail."""
        self._wait(ENDPOINTS_S, lambda: self._explain_endpoints(node))
        peers = [address for other, addresses in self._addresses.items() if other != node for address in addresses]
        others = {f"to {other}": (ips[0], PORT, NAME) for other, ips in self._addresses.items() if other != node}
        job = {
            "node": node,
            "peers": peers,
            "targets": self._targets | others,
            "within_s": REACH_S * self._timeout_factor,
        }

        def test() -> None:
            output = self._connect(node).execute(f"{self._root}/pods/{node}", [*PROGRAM, "test", json.dumps(job)])
            self.result["pods"][node] |= json.loads(output)

        return _attempt(test)

    def _read(self, node: str) -> str:
        """The runtime may need a moment to write the last lines."""
        pod = self.result["pods"][node]
        senders = self._addresses.keys() - {node}

        def count() -> str:
            lines = {*self._read_log(node)}
            own = self._addresses[node]
            pod["received"] = {
                other: [kind for kind in ("small", "full") if {f"{other} {ip} {kind}" for ip in own} <= lines]
                for other in senders
            }
            return "" if all("full" in kinds for kinds in pod["received"].values()) else "incomplete"

        return self._wait(REACH_S / 5, count).removesuffix("incomplete")

    def delete(self) -> None:
        def remove() -> str:
            found = self._api.request("GET", self._root)
            if found and "deletionTimestamp" not in found["metadata"]:
                self._api.request("DELETE", f"{self._root}/pods")  # the namespace's controller waits some seconds
                self._api.request("DELETE", self._root)
            return "exists" if found or (self._volume and self._api.request("GET", self._volume)) else ""

        if self._namespace and self._wait(DELETE_S, remove):
            self.result["left"] = self._namespace
