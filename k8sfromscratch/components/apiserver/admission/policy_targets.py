"""Finds the bindings that apply to a request, the version that the policy receives, and the parameters of the bindings.

Policies and parameters are read from the caches. A change therefore takes effect after a short time.
"""

from collections.abc import Awaitable, Callable, Sequence

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.components.apiserver.admission.decisions.policies.validating import Binding, Constraints, Policy
from k8sfromscratch.components.apiserver.admission.decisions.webhooks import matching as webhooks
from k8sfromscratch.components.apiserver.admission.versions import Versions
from k8sfromscratch.components.apiserver.store.catalog import CacheView, Catalog, Served
from k8sfromscratch.components.apiserver.store.conversion import convert_version
from k8sfromscratch.core.admission.types import AdmissionRequest


class MissingParams(Exception):
    """The parameters of a binding do not exist. The message contains the reason."""


class PolicyTargets:
    def __init__(
        self, catalog: Catalog, view: CacheView, versions: Versions, filled: Callable[[str], Awaitable[None]]
    ) -> None:
        """`filled(directory)` waits until the watch cache of a resource is complete.

        The cache of a new custom resource may still be loading.
        """
        self._catalog, self.view, self.versions, self._filled = catalog, view, versions, filled

    def find(self, policy: Policy, request: AdmissionRequest) -> tuple[Resource, list[Binding]] | None:
        """Returns (version that the policy receives, matching bindings), or None if the policy does not apply."""
        version = self._find_version(policy.constraints, request)
        if version is None:
            return None
        bindings = [
            binding
            for binding in policy.bindings
            if binding.constraints is None or self._find_version(binding.constraints, request) is not None
        ]
        return (version, bindings) if bindings else None

    async def build_values(self, request: AdmissionRequest, version: Resource) -> Object:
        """Returns the variables of expressions, without the parameters."""
        return {
            **(await self.versions.build_values(request, version)),
            "namespaceObject": self._find_namespace(request),
        }

    def _find_version(self, constraints: Constraints, request: AdmissionRequest) -> Resource | None:
        """Returns the version that the policy receives, or None if the request does not match."""
        own = request.requested or request.resource
        versions = [
            own,
            *(
                self.versions.list_equivalents(request.resource)
                if constraints.equivalent and constraints.excluded
                else ()
            ),
        ]
        if any(rule.matches(request, version) for rule in constraints.excluded for version in versions):
            return None
        return webhooks.find_version(
            constraints, request, self.view, lambda: self.versions.list_equivalents(request.resource)
        )

    def _find_namespace(self, request: AdmissionRequest) -> Object | None:
        return (
            self.view.get(NAMESPACES, request.namespace)
            if request.namespace and request.resource != NAMESPACES
            else None
        )

    async def find_params(self, policy: Policy, binding: Binding, request: AdmissionRequest) -> Sequence[Object | None]:
        """Returns the parameters. The policy is evaluated for each of them. Raises MissingParams.

        The result is [None] for a policy without parameters.
        """
        reference = binding.param_ref
        if policy.param_kind is None or reference is None:
            return [None]
        served = next(
            (
                param
                for param in self._catalog
                if (param.resource.api_version, param.resource.kind) == policy.param_kind
            ),
            None,
        )
        if served is None:
            version, kind = policy.param_kind
            raise MissingParams(f"failed to find resource referenced by paramKind: '{version}, Kind={kind}'")
        if served.custom is not None:
            await self._filled(served.directory)
        namespace = self._find_params_namespace(served, reference, request)
        if reference.get("name"):
            param = self.view.get(served.resource, reference["name"], namespace)
            params = [] if param is None else [param]
        else:
            params = [
                param
                for param in self.view.list(served.resource, namespace)
                if matches(reference.get("selector"), param["metadata"].get("labels"))
            ]
        if not params and reference.get("parameterNotFoundAction") != "Allow":
            raise MissingParams("no params found for policy binding with `Deny` parameterNotFoundAction")
        return [await convert_version(served, param) for param in params]

    @staticmethod
    def _find_params_namespace(served: Served, reference: Object, request: AdmissionRequest) -> str | None:
        namespace = reference.get("namespace") or ""
        if not served.resource.namespaced:
            if namespace:
                raise MissingParams("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
            return None
        if not namespace and not request.namespace:
            raise MissingParams(
                "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
            )
        return namespace or request.namespace
