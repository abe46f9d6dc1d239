"""Lists, drains, locks out and deletes nodes. Runs on a master, with the apiserver of this master.

    list                          prints a line `node=NAME ADDRESS…` for each node, its traits, and `nodes=listed`
    drain SECONDS NAME…           cordons the nodes and evicts their pods; uncordons them if that fails
    workloads NAMESPACE…          prints JSON: the nodes, and the namespaces' Deployments, DaemonSets, pods and claims
    evict NAMESPACE NAME          evicts a pod
    unmanaged NAME                prints the pods that a drain would evict, and that no controller would replace
    uncordon NAME…                reverts the cordon of `drain`, but not that of a user
    revoke NAME TIME              the apiservers reject the node's certificates from before now, or the Unix time if later
    admit NAME FINGERPRINT        the apiservers accept this certificate of a revoked name
    demote NAME                   removes the label and the taint of a master
    delete NAME                   deletes the node

`revoke` and `admit` print the new entry. All commands can be repeated. The machine may have an earlier release, so
`roles.lib.nodes` sends this program, and it imports nothing of the project.
"""

import base64
import contextlib
import json
import math
import ssl
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

KUBECONFIG = Path("/etc/kubernetes/super-admin.conf")
CORDONED = "k8sfromscratch.io/cordoned"
MASTER = "node-role.kubernetes.io/control-plane"
CONFIG_MAPS, REVOKED = "/api/v1/namespaces/kube-system/configmaps", "revoked-nodes"
"""`core.apiserver.authn.revocation` describes the format."""
REPLACING_KINDS = ("ReplicaSet", "ReplicationController", "StatefulSet")
REPLACEMENT_S = 60.0
"""Longest wait for the replacement of an evicted pod. After it, only disruption budgets protect the application."""
ANSWER_S, POLL_S = 30.0, 0.5

Object = dict[str, Any]


class Refused(Exception):
    """The apiserver rejected a request (`status` is the HTTP status), or did not respond (0)."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


class Api:
    def __init__(self, kubeconfig: Path) -> None:
        config = yaml.load(kubeconfig.read_text(), Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        self._port = urlsplit(cluster["server"]).port
        self._tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        with tempfile.NamedTemporaryFile() as pair:
            pair.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
            pair.flush()
            self._tls.load_cert_chain(pair.name)

    def request(self, method: str, path: str, body: Object | None = None) -> Any:
        """Returns the response's JSON, or None for 404. A PATCH is a merge patch. Raises Refused."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        # The loopback address also works after the machine's address has changed.
        connection = HTTPSConnection("127.0.0.1", self._port, timeout=ANSWER_S, context=self._tls)
        try:
            with contextlib.closing(connection):
                connection.request(method, path, body and json.dumps(body), {"Content-Type": kind})
                answer = connection.getresponse()
                text = answer.read().decode(errors="replace")
        except (OSError, HTTPException) as error:
            raise Refused(0, f"the apiserver does not respond: {error}") from error
        if answer.status == 404:
            return None
        if answer.status >= 300:
            with contextlib.suppress(ValueError, KeyError):
                text = json.loads(text)["message"]
            raise Refused(answer.status, text)
        return json.loads(text)

    def list(self, path: str) -> Sequence[Object]:
        return self.request("GET", path)["items"]


def find_condition(found: Object, kind: str) -> Object:
    return next((each for each in found.get("status", {}).get("conditions", ()) if each["type"] == kind), {})


def is_ready(found: Object) -> bool:
    return find_condition(found, "Ready").get("status") == "True" and "deletionTimestamp" not in found["metadata"]


def list_nodes(api: Api) -> Iterator[str]:
    nodes = api.list("/api/v1/nodes")
    for node in nodes:
        name, addresses = node["metadata"]["name"], node.get("status", {}).get("addresses", ())
        yield " ".join((f"node={name}", *(each["address"] for each in addresses if each["type"] == "InternalIP")))
        if MASTER in node["metadata"].get("labels", {}):
            yield f"master={name}"
        if CORDONED in node["metadata"].get("annotations", {}):
            yield f"cordoned={name}"
    for volume in api.list("/api/v1/persistentvolumes"):
        spec, phase = volume["spec"], volume.get("status", {}).get("phase")
        if (phase, spec.get("persistentVolumeReclaimPolicy")) == ("Released", "Delete"):
            continue  # its owner has deleted the claim
        claim = " of the claim {namespace}/{name}".format(**spec["claimRef"]) if phase == "Bound" else ""
        for term in spec.get("nodeAffinity", {}).get("required", {}).get("nodeSelectorTerms", ()):
            yield from (f"volume={name} {volume['metadata']['name']}{claim}" for name in select_nodes(term, nodes))
    for name, entry in (api.request("GET", f"{CONFIG_MAPS}/{REVOKED}") or {}).get("data", {}).items():
        yield f"revoked={name} {entry}"
    yield "nodes=listed"


def select_nodes(term: Object, nodes: Sequence[Object]) -> list[str]:
    """Returns the names to which the `In` rules of a node selector term bind a volume, also those of deleted nodes."""
    selected = []
    for rule in (*term.get("matchExpressions", ()), *term.get("matchFields", ())):
        if rule["operator"] == "In":
            labels = {node["metadata"]["name"]: node["metadata"].get("labels", {}).get(rule["key"]) for node in nodes}
            names = {name for name, label in labels.items() if label in rule["values"]}
            if rule["key"] in ("kubernetes.io/hostname", "metadata.name"):
                names |= {*rule["values"]} - {*labels.values()}
            selected.append(names)
    return sorted(set.intersection(*selected)) if selected else []


def list_workloads(api: Api, namespaces: Sequence[str]) -> dict[str, Sequence[Object]]:
    found = {"nodes": api.list("/api/v1/nodes")}
    for root, plurals in (("apis/apps", ("deployments", "daemonsets")), ("api", ("pods", "persistentvolumeclaims"))):
        for plural in plurals:
            found[plural] = [each for name in namespaces for each in api.list(f"/{root}/v1/namespaces/{name}/{plural}")]
    return found


def evict(api: Api, namespace: str, name: str) -> None:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace}}
    api.request("POST", f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", eviction)


def cordon(api: Api, name: str) -> None:
    node = api.request("GET", f"/api/v1/nodes/{name}")
    if node and not node["spec"].get("unschedulable"):
        patch = {"metadata": {"annotations": {CORDONED: "true"}}, "spec": {"unschedulable": True}}
        api.request("PATCH", f"/api/v1/nodes/{name}", patch)


def uncordon(api: Api, name: str) -> None:
    node = api.request("GET", f"/api/v1/nodes/{name}")
    if node and CORDONED in node["metadata"].get("annotations", {}):
        patch = {"metadata": {"annotations": {CORDONED: None}}, "spec": {"unschedulable": None}}
        api.request("PATCH", f"/api/v1/nodes/{name}", patch)


def find_owner(pod: Object) -> Object:
    return next((each for each in pod["metadata"].get("ownerReferences", ()) if each.get("controller")), {})


def must_leave(pod: Object) -> bool:
    return (
        find_owner(pod).get("kind") != "DaemonSet"
        and "kubernetes.io/config.mirror" not in pod["metadata"].get("annotations", {})
        and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")
    )


def list_unmanaged_pods(api: Api, name: str) -> Iterator[str]:
    for pod in api.list(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}"):
        if must_leave(pod) and not find_owner(pod) and "deletionTimestamp" not in pod["metadata"]:
            yield f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"


@dataclass(frozen=True)
class Replacement:
    """A controller of which a ready pod was evicted. It had `ready` ready pods before."""

    namespace: str
    ready: int
    until_s: float


class Drain:
    """Evicts the pods of a controller one at a time, each after the replacement of the previous one is ready. A Service
    with several pods therefore keeps one, also without a disruption budget.
    """

    def __init__(self, api: Api, names: Sequence[str]) -> None:
        self._api, self._names = api, names
        self._awaited: dict[str, Replacement] = {}
        """By the controller's UID."""
        self._first: dict[str, set[str]] = {}
        """UIDs of the pods that each node had at first. Later pods tolerate the cordon, and would return each time."""

    def advance(self) -> list[str]:
        """Evicts the pods that may leave now. Returns the remaining pods with the reason, empty at the end."""
        self._awaited = {uid: each for uid, each in self._awaited.items() if self._is_awaited(uid, each)}
        remaining = []
        for name in self._names:
            node = self._api.request("GET", f"/api/v1/nodes/{name}")
            if node and is_ready(node):  # otherwise no kubelet would end the pods
                pods = self._api.list(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}")
                first = self._first.setdefault(name, {pod["metadata"]["uid"] for pod in pods})
                remaining += [self._evict(pod) for pod in pods if pod["metadata"]["uid"] in first and must_leave(pod)]
        return remaining

    @property
    def is_waiting(self) -> bool:
        return bool(self._awaited)

    def _list_pods(self, namespace: str, uid: str) -> list[Object]:
        pods = self._api.list(f"/api/v1/namespaces/{namespace}/pods")
        return [pod for pod in pods if find_owner(pod).get("uid") == uid]

    def _is_awaited(self, uid: str, replacement: Replacement) -> bool:
        pods = self._list_pods(replacement.namespace, uid)
        has_no_room = any(find_condition(pod, "PodScheduled").get("reason") == "Unschedulable" for pod in pods)
        is_missing = sum(map(is_ready, pods)) < replacement.ready
        return is_missing and not has_no_room and time.monotonic() < replacement.until_s

    def _evict(self, pod: Object) -> str:
        namespace, name, owner = pod["metadata"]["namespace"], pod["metadata"]["name"], find_owner(pod)
        if "deletionTimestamp" in pod["metadata"]:
            return f"{namespace}/{name} has not ended"
        if owner.get("uid") in self._awaited:
            return f"{namespace}/{name} waits for the replacement of another pod"
        is_replaced = is_ready(pod) and owner.get("kind") in REPLACING_KINDS
        ready = sum(map(is_ready, self._list_pods(namespace, owner["uid"]))) if is_replaced else 0
        try:
            evict(self._api, namespace, name)
        except Refused as error:
            return f"{namespace}/{name}: {error}"
        if is_replaced:
            self._awaited[owner["uid"]] = Replacement(namespace, ready, time.monotonic() + REPLACEMENT_S)
        return f"{namespace}/{name} has not ended"


def drain(api: Api, timeout_s: float, names: Sequence[str]) -> None:
    """Raises Refused with the pods that remain after the time limit."""
    for name in names:
        cordon(api, name)
    work, until_s = Drain(api, names), time.monotonic() + timeout_s
    while True:
        try:
            remaining = work.advance()
        except Refused as error:
            remaining = [str(error)]
        is_late = time.monotonic() > until_s
        if not remaining and (is_late or not work.is_waiting):
            return
        if is_late:
            for name in names:
                uncordon(api, name)
            raise Refused(429, "; ".join(remaining))
        time.sleep(POLL_S)


def write_revocation(api: Api, name: str, entry: str) -> None:
    if api.request("PATCH", f"{CONFIG_MAPS}/{REVOKED}", {"data": {name: entry}}) is None:
        created = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": REVOKED}, "data": {name: entry}}
        api.request("POST", CONFIG_MAPS, created)
    print(entry)


def revoke(api: Api, name: str, time_s: float) -> None:
    moment = time.gmtime(math.floor(max(time_s, time.time())))
    write_revocation(api, name, time.strftime("%Y-%m-%dT%H:%M:%SZ", moment))


def admit(api: Api, name: str, fingerprint: str) -> None:
    if entry := (api.request("GET", f"{CONFIG_MAPS}/{REVOKED}") or {}).get("data", {}).get(name):
        write_revocation(api, name, f"{entry.split()[0]} {fingerprint}")


def demote(api: Api, name: str) -> None:
    if node := api.request("GET", f"/api/v1/nodes/{name}"):
        taints = [taint for taint in node["spec"].get("taints", ()) if taint["key"] != MASTER]
        metadata = {"labels": {MASTER: None}, "resourceVersion": node["metadata"]["resourceVersion"]}
        api.request("PATCH", f"/api/v1/nodes/{name}", {"metadata": metadata, "spec": {"taints": taints}})


def run(api: Api, argv: Sequence[str]) -> None:
    match argv:
        case ["list"]:
            print(*list_nodes(api), sep="\n")
        case ["drain", timeout_s, *names]:
            drain(api, float(timeout_s), names)
        case ["workloads", *namespaces]:
            print(json.dumps(list_workloads(api, namespaces)))
        case ["evict", namespace, name]:
            evict(api, namespace, name)
        case ["unmanaged", name]:
            print(*list_unmanaged_pods(api, name))
        case ["uncordon", *names]:
            for name in names:
                uncordon(api, name)
        case ["revoke", name, time_s]:
            revoke(api, name, float(time_s))
        case ["admit", name, fingerprint]:
            admit(api, name, fingerprint)
        case ["demote", name]:
            demote(api, name)
        case ["delete", name]:
            api.request("DELETE", f"/api/v1/nodes/{name}")
        case _:
            raise SystemExit(__doc__)


def main(argv: Sequence[str]) -> None:
    """Repeats a command that changes something for `ANSWER_S`, if the apiserver restarts or a write has a conflict."""
    until_s = time.monotonic() + (0 if argv[0] in ("list", "workloads") else ANSWER_S)
    while True:
        try:
            return run(Api(KUBECONFIG), argv)
        except Refused as error:
            if time.monotonic() > until_s or not (error.status in (0, 409) or error.status >= 500):
                raise SystemExit(str(error)) from None
        time.sleep(POLL_S)


if __name__ == "__main__":
    main(sys.argv[1:])
