"""The requests of `watch` to the cluster. All raise CutOff.

No list names a resourceVersion, so each answer needs a quorum of etcd. A master in a minority cannot mislead `watch`.
"""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CONFIG_MAPS, NODES, PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.kubeconfig_files import read_kubeconfig
from k8sfromscratch.components.controller_manager.decisions.nodes.taints import taints_of
from k8sfromscratch.core import objects, watch_actions
from k8sfromscratch.core.watch_actions import Action
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.machine_tool.nodes import CORDONED
from k8sfromscratch.provisioning.watch.decisions.repairs import TAINT, is_fence

IDLE_S = 5
"""The longest wait for a change of a node. If its master dies meanwhile, `watch` uses another one before the nodes agree."""
ANSWER_S = 3
"""The cluster's `timeout_factor` multiplies this time."""
CONFLICT = 409


class CutOff(Exception):
    """The apiserver does not respond, or rejects a request."""


class Server(Protocol):
    """The part of `machine_tool.api.Api` that `watch` uses."""

    def request(self, method: str, path: str, body: Any = None) -> Any: ...

    def wait_for_event(self, path: str) -> None: ...


class Masters:
    """A `Server` that uses the next server of the kubeconfig after each failure."""

    def __init__(self, find_kubeconfig: Callable[[], Path], timeout_factor: float) -> None:
        """`find_kubeconfig` also renews the certificate."""
        self._find_kubeconfig = find_kubeconfig
        self._answer_s = ANSWER_S * timeout_factor
        self._failures = 0
        self._clients: dict[float, Api] = {}
        """By their time limit."""

    def request(self, method: str, path: str, body: Any = None) -> Any:
        return self._call(self._answer_s, lambda api: api.request(method, path, body))

    def wait_for_event(self, path: str) -> None:
        self._call(IDLE_S + self._answer_s, lambda api: api.wait_for_event(path))

    def _call(self, timeout_s: float, call: Callable[[Api], Any]) -> Any:
        try:
            if timeout_s not in self._clients:
                kubeconfig = self._find_kubeconfig()
                entries = read_kubeconfig([kubeconfig])["clusters"]
                urls = list(dict.fromkeys(entry["cluster"]["server"] for entry in entries))
                self._clients[timeout_s] = Api(kubeconfig, timeout_s, url=urls[self._failures % len(urls)])
            return call(self._clients[timeout_s])
        except (OSError, ApiFailure) as error:
            if not (isinstance(error, ApiFailure) and error.code == CONFLICT):
                self._failures += 1
                self._clients.clear()
            raise


class ClusterApi:
    def __init__(self, server: Server) -> None:
        self._server = server
        self._nodes_version = ""

    def _request(self, method: str, path: str, body: Any = None) -> Any:
        """Returns None if the object is missing, or has changed since it was read."""
        try:
            return self._server.request(method, path, body)
        except (OSError, ApiFailure) as error:
            if isinstance(error, ApiFailure) and error.code == CONFLICT:
                return None
            raise CutOff(str(error)) from error

    def list_objects(self, resource: Resource, namespace: str | None = None, query: str = "") -> list[Object]:
        """Returns no objects of a resource that is turned off."""
        return (self._request("GET", resource.path(namespace) + query) or {}).get("items") or []

    def list_pods(self, node: str) -> list[Object]:
        """The name "" selects the pods without a node."""
        return self.list_objects(PODS, query=f"?fieldSelector=spec.nodeName%3D{node}")

    def list_nodes(self) -> list[Object]:
        if (found := self._request("GET", NODES.path())) is None:
            raise CutOff("the server has no nodes")
        self._nodes_version = found["metadata"]["resourceVersion"]
        return found["items"] or []

    def wait_for_nodes(self) -> None:
        """Returns when a node differs from the last list, or after IDLE_S."""
        query = f"?watch=true&resourceVersion={self._nodes_version}&timeoutSeconds={IDLE_S}"
        try:
            self._server.wait_for_event(NODES.path() + query)
        except (OSError, ApiFailure) as error:
            raise CutOff(str(error)) from error

    def read_node(self, name: str) -> Object | None:
        found: Object | None = self._request("GET", NODES.path(name=name))
        return found

    def set_taint(self, node: Object, *, is_set: bool) -> bool:
        """Returns False if the node has changed since it was read. A delayed request therefore has no effect."""
        taints = [taint for taint in taints_of(node) if not is_fence(taint)]
        return self._patch(node, {}, {"taints": [*taints, TAINT] if is_set else taints})

    def set_cordon(self, node: Object, *, is_set: bool) -> bool:
        """`apply` also reverts this cordon."""
        annotations = {CORDONED: "true" if is_set else None}
        return self._patch(node, {"annotations": annotations}, {"unschedulable": is_set or None})

    def _patch(self, node: Object, metadata: Object, spec: Object) -> bool:
        patch = {"metadata": metadata | {"resourceVersion": node["metadata"]["resourceVersion"]}, "spec": spec}
        return self._request("PATCH", NODES.path(name=objects.name(node)), patch) is not None

    def publish(self, actions: Sequence[Action]) -> bool:
        """Adds the actions that the record lacks. Returns False after a conflict."""
        path = CONFIG_MAPS.path(watch_actions.NAMESPACE, watch_actions.CONFIG_MAP)
        present = self._request("GET", path)
        merged = list(dict.fromkeys((*watch_actions.read_actions(present), *actions)))
        data = {watch_actions.KEY: watch_actions.format_actions(merged)}
        if present is not None:
            return self._request("PUT", path, present | {"data": data}) is not None
        created = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": watch_actions.CONFIG_MAP},
            "data": data,
        }
        return self._request("POST", CONFIG_MAPS.path(watch_actions.NAMESPACE), created) is not None


class ListedView:
    """A `core.view.View` that lists each resource once, when a decision first needs it."""

    def __init__(self, api: ClusterApi) -> None:
        self._api = api
        self._listed: dict[Resource, Sequence[Object]] = {}

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None:
        return next((found for found in self.list(resource, namespace) if objects.name(found) == name), None)

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[Object]:
        if resource not in self._listed:
            self._listed[resource] = self._api.list_objects(resource)
        return [found for found in self._listed[resource] if not namespace or objects.namespace(found) == namespace]
