"""Finds the owner of a request. Owners share the processor (`long_work`) and the bytes in flight (`budget`) fairly."""

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.long_work import set_owner
from k8sfromscratch.core.apiserver.authz.types import ANONYMOUS, UserInfo

_CLUSTER = ("system:node:", "system:kube-", "system:serviceaccount:kube-system:")
"""The names of nodes, of the control plane and of add-ons begin with these."""


def is_part_of_cluster(user: UserInfo) -> bool:
    return user.name.startswith(_CLUSTER)


def assign_owner(request: Request, user: UserInfo) -> None:
    """A tenant can create service accounts, so those of a namespace are one owner."""
    name, account = user.name, request.account
    owner = name.rpartition(":")[0] if name.startswith("system:serviceaccount:") else name
    set_owner(owner)
    if account is not None and account.owner != owner and name != ANONYMOUS.name:
        account.identify(owner, "cluster" if is_part_of_cluster(user) else "users")
