"""Calls the authorizers in the order of --authorization-mode. The first one that allows or denies a request decides.

If no authorizer decides, the request is forbidden. Members of system:masters are always allowed, so that they can
repair a cluster whose roles are broken.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from k8sfromscratch.components.apiserver.decisions.authz.node import NodeAuthorizer
from k8sfromscratch.components.apiserver.decisions.authz.rbac import RbacAuthorizer
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.identity.access import Attributes, Decision

MASTERS_GROUP = "system:masters"
_MASTER = Decision(True)


class Authorizer(Protocol):
    def authorize(self, a: Attributes, view: CachedView) -> Decision: ...


class AlwaysAllow:
    def authorize(self, a: Attributes, view: CachedView) -> Decision:
        return Decision(True)


class AlwaysDeny:
    def authorize(self, a: Attributes, view: CachedView) -> Decision:
        return Decision(False, "Everything is forbidden.")


MODES: Mapping[str, Callable[[], Authorizer]] = {
    "Node": NodeAuthorizer,
    "RBAC": RbacAuthorizer,
    "AlwaysAllow": AlwaysAllow,
    "AlwaysDeny": AlwaysDeny,
}
"""The values of --authorization-mode."""


class AuthorizerChain:
    """Calls the authorizers in their order. They index the objects of a view, so always use the same one."""

    def __init__(self, modes: Sequence[str] = ("Node", "RBAC")) -> None:
        """Creates the authorizers. Raises ValueError for a mode that is unknown or given twice."""
        for mode in modes:
            if mode not in MODES:
                raise ValueError(f'"{mode}" is not a valid authorization mode: use {", ".join(MODES)}')
            if list(modes).count(mode) > 1:
                raise ValueError(f'authorization mode "{mode}" is given more than once')
        if not modes:
            raise ValueError("at least one authorization mode is needed")
        self.modes = tuple(modes)
        self._authorizers = tuple(MODES[mode]() for mode in modes)

    @property
    def rbac(self) -> RbacAuthorizer | None:
        """The RBAC authorizer, or None if the mode RBAC is not enabled."""
        return next((a for a in self._authorizers if isinstance(a, RbacAuthorizer)), None)

    def authorize(self, a: Attributes, view: CachedView) -> Decision:
        if MASTERS_GROUP in a.user.groups:
            return _MASTER
        reasons = []
        for authorizer in self._authorizers:
            decision = authorizer.authorize(a, view)
            if decision.allowed or decision.denied:
                return decision
            if decision.reason:
                reasons.append(decision.reason)
        if a.resource == "secrets" and (rbac := self.rbac) is not None:
            # Imported here, because only clusters with the Ingress controller need it.
            from k8sfromscratch.components.apiserver.decisions.authz.ingress_secrets import is_read_for_ingress

            if is_read_for_ingress(a, rbac, view):
                return Decision(True, "an Ingress or a Gateway uses the Secret")
        return Decision(False, ", ".join(reasons))
