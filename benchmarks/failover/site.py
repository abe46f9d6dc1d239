"""The lab of the benchmark: its applications, the pods that call them, and the faults of its machines."""

import json
import secrets
import tempfile
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.machine_tool.layout import CTR, PYTHON
from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.provisioning.providers.nspawn.provider import SHARED_INSIDE
from tests.support.applications.application import EXAMPLES
from tests.support.applications.images import find_reference, save_image
from tests.support.programs.upstream_kubelet import PREPARE_CONTAINER
from tests.support.provisioner.clusters.failures import is_whole
from tests.support.provisioner.clusters.fixtures import Cluster
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import service, web

FAULTS = ("cut", "partition", "pause")
MASTERS = ("master-1", "master-2", "master-3")
WORKERS = ("worker-1", "worker-2")
REPLICATED = {
    "app=web": "default",
    "k8s-app=kube-dns": "kube-system",
    "app.kubernetes.io/name=ingress-nginx": "kube-system",
}
"""The selectors and namespaces of the Deployments that answer calls. Each has two replicas."""
OBJECTS = """
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: writer}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [create]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: writer}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: writer}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
"""
SERVICES = {
    "service": ("default", "web"),
    "ingress": ("kube-system", "ingress-nginx-controller"),
    "dns": ("kube-system", "kube-dns"),
    "write": ("default", "kubernetes"),
    "commit": ("default", "patroni"),
}
"""The Service for each kind of call."""
GOOD_CALLS = 20
"""A trial begins after this many calls of each kind have succeeded in a row."""
READ_METRICS = "import urllib.request as r; print(r.urlopen('http://127.0.0.1:2381/metrics').read().decode())"


class Call(NamedTuple):
    kind: str
    number: int
    took_s: float
    result: str

    @property
    def began_s(self) -> float:
        return self.number / 1e9


class Site:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._provider = cluster.open_provider()
        self.host_address = str(self._provider.spec.gateway)
        self._master = MASTERS[0]
        """The one that kubectl uses."""

    def kubectl(self, *words: str, **options: Any) -> str:
        context = f"--context=kubernetes-admin@{self.cluster.name}-{self._master}"
        return str(self.cluster.kubectl(context, *words, **options))

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def deploy(self) -> None:
        for machine in (*MASTERS, *WORKERS) if "programs" in self.cluster.values else ():
            self._boot(machine)
        self.cluster.apply()
        self.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all([web("web"), service("web")]) + "---" + OBJECTS)

    def _boot(self, machine: str) -> None:
        if self._provider.ensure(self._provider.spec.machine(machine)) and "programs" in self.cluster.values:
            self.cluster.ssh(machine, PREPARE_CONTAINER)

    # Faults

    @contextmanager
    def failing(self, machine: str, fault: str) -> Iterator[float]:
        """Yields the time at which the fault began. Afterwards, it waits until the machine works again."""
        self._master = next(master for master in MASTERS if master != machine)
        faults = Faults(self._provider)
        with ExitStack() as undo:
            undo.callback(self._boot, machine)  # `watch` may have cut its power
            began_s = time.time()
            if fault == "cut":
                undo.enter_context(faults.cut_power(machine))
                undo.callback(self._boot, machine)  # the end of the fault would not prepare it for upstream's kubelet
            else:
                undo.enter_context(faults.pause(machine) if fault == "pause" else faults.partition(machine))
            yield began_s
        wait_until(lambda: is_whole(self.cluster), 300)

    def find_etcd_leader(self) -> str:
        for master in MASTERS:
            if "\netcd_server_is_leader 1" in self.cluster.ssh(master, f'{PYTHON} -c "{READ_METRICS}"'):
                return master
        raise RuntimeError("etcd has no leader")

    # Replicas

    def _list_ready(self, selector: str) -> dict[str, str]:
        """Waits until a Deployment has only two ready pods, and returns their nodes."""
        for _ in repeat(300, 0.5):
            pods = self.get("pods", f"--namespace={REPLICATED[selector]}", f"--selector={selector}")["items"]
            pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
            if len(pods) == 2 and all(is_condition_true(pod, "Ready") for pod in pods):
                return {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in pods}
        raise RuntimeError(f"the pods with {selector} do not become ready")

    def place_replicas(self, node: str) -> None:
        """Moves pods until this node has one replica of each Deployment."""
        for selector, namespace in REPLICATED.items():
            places = self._list_ready(selector)
            count = [*places.values()].count(node)
            if count != 1:
                closed = [node] if count else [other for other in (*MASTERS, *WORKERS) if other != node]
                self.kubectl("cordon", *closed)
                self.kubectl("delete", "pod", min(places), f"--namespace={namespace}", "--wait=false")
                self._list_ready(selector)
                self.kubectl("uncordon", *closed)

    # Calls

    @contextmanager
    def calling(self, node: str, *kinds: str, interval_s: float = 0.1) -> Iterator[str]:
        """Yields the name of a pod whose last calls have all succeeded."""
        name = f"caller-{uuid.uuid4().hex[:8]}"
        words = [f"{kind}={self._find_address(*SERVICES[kind])}" for kind in kinds]
        program = ["-c", Path(__file__).with_name("caller.py").read_text(), str(interval_s), *words]
        if "commit" in kinds:
            password = {"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "patroni", "key": "password"}}}
            container = {"image": find_reference("patroni"), "command": ["python3", *program], "env": [password]}
        else:
            dns = self.get("deployment/coredns", "--namespace=kube-system")["spec"]["template"]["spec"]
            container = {"image": dns["containers"][0]["image"], "command": [PYTHON, *program]}
        spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [{"name": "caller", **container}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
        self.kubectl("create", "--filename=-", stdin=json.dumps(pod))
        try:
            self.kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=120s")
            count = GOOD_CALLS * len(kinds)
            wait_until(lambda: [call.result for call in self.read_calls(name)[-count:]] == ["ok"] * count)
            yield name
        finally:
            self.kubectl("delete", "pod", name, "--wait=false")

    def _find_address(self, namespace: str, name: str) -> str:
        return str(self.get("service", name, f"--namespace={namespace}")["spec"]["clusterIP"])

    def read_calls(self, pod: str) -> list[Call]:
        lines = map(str.split, self.kubectl("logs", pod).splitlines())
        return [Call(kind, int(number), float(took_s), result) for kind, number, took_s, result in lines]

    # PostgreSQL

    def deploy_database(self) -> None:
        with tempfile.NamedTemporaryFile(dir=self.cluster.directory / "shared") as file, ThreadPoolExecutor() as pool:
            save_image("patroni", Path(file.name))
            command = f"{CTR} images import {SHARED_INSIDE}/{Path(file.name).name}"
            list(pool.map(lambda worker: self.cluster.ssh(worker, command), WORKERS))
        self.kubectl("create", "secret", "generic", "patroni", f"--from-literal=password={secrets.token_hex()}")
        self.kubectl("apply", f"--filename={EXAMPLES / 'patroni.yaml'}")
        self.kubectl("rollout", "status", "statefulset/patroni", "--timeout=600s")
        self.query("patroni-0", "create table numbers (number bigint)")

    def remove_database(self) -> None:
        self.kubectl("delete", f"--filename={EXAMPLES / 'patroni.yaml'}", "--ignore-not-found")
        self.kubectl("delete", "secret/patroni", "service/patroni-config", "--ignore-not-found")
        self.kubectl("delete", "pods,persistentvolumeclaims,endpoints", "--selector=app=patroni")

    def find_roles(self) -> tuple[str, str]:
        """Waits for a synchronous standby. Returns the pods of the leader and of the standby."""
        for condition in ("create", "jsonpath={.metadata.annotations.sync_standby}"):
            self.kubectl("wait", "endpoints/patroni-sync", f"--for={condition}", "--timeout=300s")
        roles = self.get("endpoints/patroni-sync")["metadata"]["annotations"]
        return roles["leader"], roles["sync_standby"]

    def query(self, pod: str, sql: str) -> list[str]:
        return self.kubectl("exec", pod, "--", "psql", "host=patroni user=postgres", "-Atc", sql).split()
