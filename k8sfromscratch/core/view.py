"""The interface through which decisions read the apiserver's objects."""

from collections.abc import Sequence
from typing import Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource


class View(Protocol):
    """The objects in the apiserver's caches. They are shared and must not be changed."""

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None: ...

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[Object]: ...
