"""Finds the owner of a request. Owners share the processor (`long_work`) and the bytes in flight (`budget`) fairly."""

from collections.abc import Callable

from k8sfromscratch.component_base.http.budget import Party
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.long_work import PRIVILEGED, set_owner
from k8sfromscratch.components.apiserver.decisions.write_shares import Writer
from k8sfromscratch.core.identity.access import ANONYMOUS, LOOPBACK, Attributes, Decision, UserInfo

_CLUSTER = ("system:node:", "system:kube-", "system:serviceaccount:kube-system:")
"""The names of nodes, of the control plane and of add-ons begin with these."""


def is_part_of_cluster(user: UserInfo) -> bool:
    return user.name.startswith(_CLUSTER)


def build_writer(user: UserInfo) -> Writer:
    return Writer(user.name, user.owner, is_part_of_cluster(user) or user.name == LOOPBACK.name)


def assign_owner(request: Request, user: UserInfo, decide: Callable[[Attributes], Decision]) -> None:
    """`decide` asks the authorizers. A connection keeps its party while it has the same owner."""
    owner, account = user.owner, request.account
    if account is not None and account.owner != owner and owner != ANONYMOUS.name:
        account.identify(owner, _find_party(user, decide))
    is_administrator = account is not None and account.party == "administrators" and account.owner == owner
    set_owner(PRIVILEGED + owner if is_administrator else owner)


def _find_party(user: UserInfo, decide: Callable[[Attributes], Decision]) -> Party:
    """An administrator may do everything with all resources."""
    if is_part_of_cluster(user):
        return "cluster"
    return "administrators" if decide(Attributes(user, "*", group="*", resource="*")).allowed else "users"
