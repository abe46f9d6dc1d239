"""Helpers that several tests share. Subject: proxy, packet rules."""

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.client.informer import Handler
from k8sfromscratch.client.store import Store
from k8sfromscratch.components.proxy.config import ProxyFlags

FLAGS = ProxyFlags(kubeconfig="unused", hostname_override="a")
NODE_IPS = ["192.0.2.1"]


class Objects:
    """A store whose handlers are called like those of an informer."""

    def __init__(self) -> None:
        self.store, self._handlers = Store(), []

    def add_handler(self, handler: Handler) -> None:
        self._handlers.append(handler)
        for present in self.store.list():
            handler(None, present)

    def set(self, new: Object, *, is_deleted: bool = False) -> None:
        old = self.store.remove(key_of(new)) if is_deleted else self.store.set(new)
        for handler in self._handlers if old or not is_deleted else ():
            handler(old, None if is_deleted else new)


def build_service(number: int, **spec: object) -> Object:
    ports = [{"port": 80, "nodePort": 30000 + number}]
    return {
        "metadata": {"namespace": "default", "name": f"web-{number}"},
        "spec": {"clusterIP": f"10.96.0.{number + 1}", "ports": ports, **spec},
    }


def build_slice(name: str, number: int, pods: list[int]) -> Object:
    return {
        "metadata": {"namespace": "default", "name": name, "labels": {"kubernetes.io/service-name": f"web-{number}"}},
        "addressType": "IPv4",
        "ports": [{"port": 8080}],
        "endpoints": [
            {
                "addresses": [f"10.244.0.{pod}"],
                "nodeName": "ab"[pod % 2],
                "hints": {"forZones": [{"name": "yz"[pod % 2]}]},
            }
            for pod in pods
        ],
    }
