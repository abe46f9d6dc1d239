"""Creates the part of admission that evaluates webhooks or policies when the cluster has the first one of them.

Most clusters have none, and the code takes a tenth of the apiserver's start to load, because it contains CEL.
"""

from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.view import View

T = TypeVar("T")


class OnDemand(Generic[T]):
    def __init__(self, view: View, kinds: Sequence[Resource], create: Callable[[], T]) -> None:
        """`kinds` are the resources that configure the part. `create` imports and creates it, and is called once."""
        self._view, self._kinds, self._create = view, kinds, create
        self._part: T | None = None

    def find(self, request: AdmissionRequest) -> T | None:
        """Returns the part. Returns None if no configuration exists and the request does not write one."""
        if self._part is None:
            for resource in self._kinds:
                if request.resource == resource or self._view.list(resource):
                    self._part = self._create()
                    break
        return self._part
