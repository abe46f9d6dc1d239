"""Tests whether a new application would run, in a namespace of its own. Runs on a master.

    namespace ─┬─► a probe on each node ─► exec: send, connect and resolve ─► logs: what has arrived ─┬─► delete
               ├─► a Deployment, whose pod passes the controllers, admission and the scheduler       ─┤
               ├─► a claim of the default class, and a pod that writes to it                         ─┤
               └─► dry runs of other objects                                                         ─┘

The branches run at the same time, and the failure of one does not end the others. The pods run `pod_program`.
`provisioning.check.decisions.pod_tests` interprets the result.
"""

import json
import secrets
import signal
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from threading import get_ident
from typing import Any

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import spec_of, status_of
from k8sfromscratch.api.pods.problems import describe_problem, describe_reason, find_cause, select_events, shorten
from k8sfromscratch.core.backoff import pace_s
from k8sfromscratch.machine_tool.api import Api, Object, Reader, connect
from k8sfromscratch.machine_tool.check_pods import pod_program, pod_test_namespace
from k8sfromscratch.machine_tool.check_pods import pod_test_objects as objects
from k8sfromscratch.machine_tool.check_pods.pod_program import DNS_PORT, PORT
from k8sfromscratch.machine_tool.check_pods.pod_test_namespace import NAMESPACES
from k8sfromscratch.machine_tool.check_pods.pod_test_objects import LABEL, NAME, ORDINARY, PROGRAM, WRITER
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR, repeat

INGRESS = "ingress-nginx-controller"
START_S = 60 * TIMEOUT_FACTOR
CONTROLLERS_S = 30 * TIMEOUT_FACTOR
"""Longer than the change of a leader."""
REACH_S = 10 * TIMEOUT_FACTOR
REQUEST_S = 35 * TIMEOUT_FACTOR
"""Longer than the apiserver waits for a webhook, so that its error arrives."""
LIFE_S = round(600 * TIMEOUT_FACTOR)
POLL_S = 0.3 * TIMEOUT_FACTOR
NEIGHBORS = 3
"""On each side of a node. Up to seven nodes thus test all their pairs."""


def run(plan: Mapping[str, Any]) -> dict[str, Any]:
    """`plan` has the fields of `PodTestPlan`, and the result those of `PodTestResult`, in `provisioning.check.decisions`."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    test = PodTest(plan, partial(connect, REQUEST_S))
    with pod_test_namespace.guard(pod_test_namespace.build_removal(test.namespace)):
        return test.run()


def _attempt(work: Callable[[], str | None]) -> str:
    """Returns the problem that the work returns or raises, or ""."""
    try:
        return work() or ""
    except (ToolError, OSError) as error:
        return shorten(str(getattr(error, "reason", error)))


def list_slices(api: Reader, namespace: str, service: str) -> list[Object]:
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    return api.list_items(f"{path}?labelSelector=kubernetes.io/service-name%3D{service}")


def list_ready_endpoints(endpoint_slice: Object) -> list[Object]:
    endpoints = endpoint_slice.get("endpoints") or ()
    return [endpoint for endpoint in endpoints if endpoint.get("conditions", {}).get("ready", True)]


def list_serving_nodes(api: Api, namespace: str, service: str) -> set[str]:
    """Returns the nodes on which a Service has a ready endpoint."""
    slices = list_slices(api, namespace, service)
    return {endpoint.get("nodeName", "") for found in slices for endpoint in list_ready_endpoints(found)}


def select_peers(node: str, nodes: Iterable[str]) -> list[str]:
    """Returns the nodes with which a node exchanges packets: its neighbors in a ring of all names.

    The ring has each node in both directions, and crosses each border between two groups that cannot reach each other.
    """
    ring = sorted(nodes)
    place = ring.index(node)
    return sorted({ring[(place + step) % len(ring)] for step in range(-NEIGHBORS, NEIGHBORS + 1)} - {node})


class PodTest:
    def __init__(self, plan: Mapping[str, Any], connect_api: Callable[[], Api]) -> None:
        self._plan = plan
        self._connect = cache(lambda _: connect_api())
        self.namespace = f"{NAME}-{secrets.token_hex(3)}"
        self._root = f"{NAMESPACES}/{self.namespace}"
        self._image = ""
        self._service_address = ""
        self._targets: dict[str, tuple[str, int, str]] = {}
        self._addresses: dict[str, list[str]] = {}
        self._result: dict[str, Any] = {"pods": {}, "refused": {}}

    @property
    def _api(self) -> Api:
        """Each thread has its own client."""
        return self._connect(get_ident())

    def run(self) -> dict[str, Any]:
        try:
            self._image = self._get(f"{NAMESPACES}/kube-public/configmaps/kfs-agent")["data"]["image"]
            _attempt(lambda: pod_test_namespace.delete_abandoned(self._api, LIFE_S))
            if self._submit("a namespace", lambda: pod_test_namespace.create(self._api, self.namespace)):
                self._run_branches()
        finally:
            if not pod_test_namespace.delete(self._api, self.namespace):
                self._result["left"] = self.namespace
        return self._result

    def _run_branches(self) -> None:
        topics = self._plan["topics"]
        branches: list[Callable[[], object]] = [*self._list_dry_runs()]
        if "metrics" in topics:
            branches.append(self._test_metrics)
        self._result["controllers"] = self._wait(CONTROLLERS_S, self._explain_namespace)
        if not self._result["controllers"]:
            branches.append(self._test_nodes)
            branches += [self._test_deployment] if self._plan["has_open_node"] else []
            branches += [self._test_volume] if "volumes" in topics else []
        with ThreadPoolExecutor(len(branches)) as pool:
            for branch in [pool.submit(branch) for branch in branches]:
                branch.result()

    # Requests

    def _get(self, path: str) -> Object:
        if (found := self._api.request("GET", path)) is None:
            raise ToolError(f"{path} does not exist")
        return dict(found)

    def _submit(self, subject: str, request: Callable[[], None]) -> bool:
        """Returns true if the API accepts the request. Otherwise it records the error."""
        if error := _attempt(request):
            self._result["refused"][subject] = error
        return not error

    def _create(self, subject: str, path: str, manifest: Object) -> bool:
        def post() -> None:
            self._api.request("POST", path, manifest)

        return self._submit(subject, post)

    def _wait(self, within_s: float, find_problem: Callable[[], str]) -> str:
        for attempt in repeat(within_s, POLL_S):
            if not (problem := _attempt(find_problem)):
                break
            attempt.pause_s = min(pace_s(attempt.pause_s, attempt.took_s), attempt.pause_s * TIMEOUT_FACTOR)
        return problem

    def _list_warnings(self) -> list[Object]:
        return self._api.list_items(f"{self._root}/events?fieldSelector=type%3DWarning")

    def _wait_for_pod(self, name: str, is_done: Callable[[Object], bool], find_error: Callable[[Object], str]) -> str:
        """Returns "" or the problem. A pod that is only slow gets more time than one with an error."""
        path = f"{self._root}/pods/{name}"
        for _ in range(round(START_S / REACH_S)):
            if not self._wait(REACH_S, lambda: "" if is_done(self._get(path)) else "waiting"):
                return ""
            if error := _attempt(lambda: find_error(self._get(path))):
                return error
        return _attempt(lambda: describe_problem(self._get(path), self._list_warnings()))

    def _find_cause(self, pod: Object) -> str:
        return find_cause(pod, self._list_warnings())

    # The namespace and admission

    def _explain_namespace(self) -> str:
        """No pod with a token starts without these objects."""
        for subject, path in (
            ("ServiceAccount default", "serviceaccounts/default"),
            ("ConfigMap kube-root-ca.crt", "configmaps/kube-root-ca.crt"),
        ):
            if not self._api.request("GET", f"{self._root}/{path}"):
                return f"a new namespace gets no {subject}"
        return ""

    def _list_dry_runs(self) -> list[Callable[[], bool]]:
        """A dry run passes admission, but starts no add-on and leaves nothing in the user's namespace."""
        named = {"metadata": {"name": NAME}}
        requests = {
            "a ConfigMap": (f"{self._root}/configmaps", named),
            "a Secret": (f"{self._root}/secrets", named),
            "a pod in the namespace default": (f"{NAMESPACES}/default/pods", objects.build_plain_pod(self._image)),
        }
        if "volumes" not in self._plan["topics"]:
            requests["a claim"] = f"{self._root}/persistentvolumeclaims", objects.build_claim()
        if "ingress" not in self._plan["topics"]:
            requests["an Ingress"] = self._ingresses, objects.build_ingress(self._host)
        return [
            partial(self._create, subject, f"{path}?dryRun=All", manifest)
            for subject, (path, manifest) in requests.items()
        ]

    @property
    def _ingresses(self) -> str:
        return f"/apis/networking.k8s.io/v1/namespaces/{self.namespace}/ingresses"

    @property
    def _host(self) -> str:
        return f"{self.namespace}.invalid"

    def _test_metrics(self) -> None:
        def read() -> None:
            self._get("/apis/metrics.k8s.io/v1beta1/nodes")

        self._result["metrics"] = _attempt(read)

    # An ordinary pod

    def _test_deployment(self) -> None:
        root = f"/apis/apps/v1/namespaces/{self.namespace}"
        requests = objects.NO_REQUESTS if self._could_preempt() else objects.SMALL_REQUESTS
        deployment = objects.build_deployment(self._plan["nodes"], self._image, requests)
        if not self._create("a Deployment", f"{root}/deployments", deployment):
            return
        pods: list[Object] = []

        def explain() -> str:
            pods[:] = self._api.list_items(f"{self._root}/pods?labelSelector={LABEL}%3D{ORDINARY}")
            if pods:
                return ""
            replica_sets = self._api.list_items(f"{root}/replicasets")
            for replica_set in replica_sets:
                if failure := condition_of(replica_set, "ReplicaFailure"):
                    self._result["refused"]["the pod of a Deployment"] = shorten(failure.get("message", ""))
                    return ""
            return "a new ReplicaSet gets no pod" if replica_sets else "a new Deployment gets no ReplicaSet"

        def is_ready(pod: Object) -> bool:
            self._result["ordinary_node"] = spec_of(pod).get("nodeName", "")
            return is_condition_true(pod, "Ready")

        if problem := self._wait(CONTROLLERS_S, explain):
            self._result["controllers"] = problem
        elif pods:
            self._result["ordinary"] = self._wait_for_pod(pods[0]["metadata"]["name"], is_ready, self._find_cause)

    def _could_preempt(self) -> bool:
        """Returns whether the scheduler may evict a user's pod to make room for a pod without a priority class."""
        classes = self._api.list_items("/apis/scheduling.k8s.io/v1/priorityclasses")
        return any(found.get("globalDefault") or found.get("value", 0) < 0 for found in classes)

    # A volume

    def _test_volume(self) -> None:
        claims = f"{self._root}/persistentvolumeclaims"
        writer = objects.build_writer(self._plan["nodes"], self._image, LIFE_S)
        if not self._create("a claim", claims, objects.build_claim()):
            return
        if not self._create("a pod with a volume", f"{self._root}/pods", writer):
            return

        def has_written(pod: Object) -> bool:
            self._result["volume_node"] = spec_of(pod).get("nodeName", "")
            return status_of(pod).get("phase") == "Succeeded"

        def find_error(pod: Object) -> str:
            if spec_of(pod).get("nodeName"):
                return self._find_cause(pod)
            warnings = select_events(self._get(f"{claims}/{NAME}"), self._list_warnings())
            return describe_reason(warnings[-1]) if warnings else ""

        def explain_claim() -> str:
            claim = self._get(f"{claims}/{NAME}")
            events = select_events(claim, self._api.list_items(f"{self._root}/events"))
            causes = [event for event in events if event.get("reason") != "WaitForFirstConsumer"]
            return describe_reason(causes[-1]) if causes and status_of(claim).get("phase") != "Bound" else ""

        problem = self._wait_for_pod(WRITER, has_written, find_error)
        self._result["volume"] = problem and (_attempt(explain_claim) or problem)

    # A probe on each node

    def _test_nodes(self) -> None:
        self._create_targets()
        pods = self._result["pods"]
        steps = (
            ("start", self._start),
            ("logs", self._listen),
            ("exec", self._exec),
            ("logs", self._read),
        )
        with ThreadPoolExecutor(len(self._plan["nodes"])) as pool:
            created = pool.map(self._create_probe, self._plan["nodes"])
            pods |= {node: {} for node, is_created in zip(self._plan["nodes"], created, strict=True) if is_created}
            for key, step in steps:
                nodes = [node for node, pod in pods.items() if not any(map(pod.get, ("start", "logs", "exec")))]
                for node, problem in zip(nodes, pool.map(step, nodes), strict=True):
                    pods[node][key] = problem

    def _create_targets(self) -> None:
        if not self._create("a Service", f"{self._root}/services", objects.build_service()):
            return
        self._service_address = self._get(f"{self._root}/services/{NAME}")["spec"]["clusterIP"]
        self._targets["service"] = self._service_address, PORT, NAME
        if "ingress" in self._plan["topics"]:
            controller = self._get(f"{NAMESPACES}/kube-system/services/{INGRESS}")
            if self._create("an Ingress", self._ingresses, objects.build_ingress(self._host)):
                self._targets["ingress"] = controller["spec"]["clusterIP"], 80, self._host

    def _create_probe(self, node: str) -> bool:
        return self._create("a pod", f"{self._root}/pods", objects.build_probe(node, self._image, LIFE_S))

    def _start(self, node: str) -> str:
        def is_running(pod: Object) -> bool:
            status = status_of(pod)
            if status.get("phase") == "Running" and status.get("podIPs"):
                self._addresses[node] = [address["ip"] for address in status["podIPs"]]
            return node in self._addresses

        return self._wait_for_pod(f"on-{node}", is_running, self._find_cause)

    def _read_log(self, node: str) -> list[str]:
        return (self._api.request_text("GET", f"{self._root}/pods/on-{node}/log?container=check") or "").splitlines()

    def _listen(self, node: str) -> str:
        return self._wait(REACH_S, lambda: "" if self._read_log(node) else "the log is empty")

    def _explain_endpoints(self, node: str) -> str:
        if self._service_address and node not in list_serving_nodes(self._api, self.namespace, NAME):
            return "a ready pod does not become an endpoint of its Service"
        return ""

    def _exec(self, node: str) -> str:
        """Slow controllers do not use up the time for the connections."""
        pod = self._result["pods"][node]
        pod["endpoint"] = self._wait(CONTROLLERS_S, lambda: self._explain_endpoints(node))

        def test() -> None:
            job = self._build_job(node, has_endpoint=not pod["endpoint"]) | {"within_s": REACH_S}
            output = self._api.execute(f"{self._root}/pods/on-{node}", [*PROGRAM, "test", json.dumps(job)])
            pod.update(_parse_report(output))

        with ThreadPoolExecutor(1) as pool:
            from_master = pool.submit(pod_program.reach, self._addresses[node][0], PORT, NAME, REACH_S)
            problem = _attempt(test)
        pod["from master"] = from_master.result()
        return problem

    def _build_job(self, node: str, *, has_endpoint: bool) -> dict[str, Any]:
        """Returns the arguments of `pod_program.test`."""
        others = {other: self._addresses[other] for other in select_peers(node, self._addresses)}
        targets = {f"to {other}": (addresses[0], PORT, NAME) for other, addresses in others.items()}
        job: dict[str, Any] = {
            "node": node,
            "peers": [address for addresses in others.values() for address in addresses],
            "targets": targets | (self._targets if has_endpoint else {}),
            "name": (),
            "questions": {},
        }
        outside_name = f"{self.namespace}.{pod_program.OUTSIDE_ZONE}"
        server, _ = self._plan["name_servers"].get(node, ("", ""))
        if server and not server.startswith("127.") and ":" not in server + self._addresses[node][0]:
            job["questions"]["egress"] = server, DNS_PORT, outside_name, [*pod_program.STATUSES.values()], False
        if "dns" in self._plan["topics"]:
            job["name"] = (NAME, self._service_address) if self._service_address else ("kubernetes.default", "")
            job["questions"] |= self._build_dns_questions(outside_name)
        return job

    def _build_dns_questions(self, outside_name: str) -> dict[str, Any]:
        """Asks each replica, because a client that repeats its query does not notice that one of them fails."""
        inside_name = f"kubernetes.default.svc.{self._plan['cluster_domain']}"
        questions: dict[str, Any] = {"dns tcp": ("", DNS_PORT, inside_name, ["NOERROR"], True)}
        for endpoint_slice in list_slices(self._api, "kube-system", "kube-dns"):
            ports = [port["port"] for port in endpoint_slice.get("ports") or () if port.get("protocol") == "UDP"]
            for endpoint in list_ready_endpoints(endpoint_slice):
                node = endpoint.get("nodeName")
                if not ports or node not in self._addresses:
                    continue
                server = endpoint["addresses"][0], ports[0]
                questions[f"dns at {node}"] = *server, inside_name, ["NOERROR"], False
                if node in self._plan["name_servers"]:
                    accepted = ["NOERROR", "NXDOMAIN", self._plan["name_servers"][node][1]]
                    questions[f"outside at {node}"] = *server, outside_name, accepted, False
        return questions

    def _read(self, node: str) -> str:
        """The runtime may need a moment to write the last lines."""
        pods = self._result["pods"]
        senders = [other for other in select_peers(node, self._addresses) if "mtu" in pods[other]]

        def count() -> str:
            lines = {*self._read_log(node)}
            own = self._addresses[node]
            pods[node]["received"] = {
                other: [kind for kind in ("small", "full") if {f"{other} {ip} {kind}" for ip in own} <= lines]
                for other in senders
            }
            return "" if all("full" in kinds for kinds in pods[node]["received"].values()) else "incomplete"

        return self._wait(REACH_S / 5, count).removesuffix("incomplete")


def _parse_report(output: str) -> dict[str, str]:
    """Returns the result of `pod_program.test`. It comes from a worker, so it cannot set what the master has observed."""
    try:
        report = {str(key): shorten(str(value)) for key, value in json.loads(output).items()}
    except (ValueError, AttributeError):
        raise ToolError(f"the output is not that of the test: {output}") from None
    return {key: text for key, text in report.items() if key not in ("start", "logs", "endpoint", "received")}
