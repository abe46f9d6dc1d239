"""Finds the owner of a request. Owners share the processor (`long_work`) and the bytes in flight (`budget`) fairly."""

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.long_work import set_owner
from k8sfromscratch.core.apiserver.authz.types import ANONYMOUS, LOOPBACK, UserInfo
from k8sfromscratch.core.apiserver.write_shares import Writer

_CLUSTER = ("system:node:", "system:kube-", "system:serviceaccount:kube-system:")
"""The names of nodes, of the control plane and of add-ons begin with these."""


def is_part_of_cluster(user: UserInfo) -> bool:
    return user.name.startswith(_CLUSTER)


def build_writer(user: UserInfo) -> Writer:
    return Writer(user.name, user.owner, is_part_of_cluster(user) or user.name == LOOPBACK.name)


def assign_owner(request: Request, user: UserInfo) -> None:
    owner, account = user.owner, request.account
    set_owner(owner)
    if account is not None and account.owner != owner and owner != ANONYMOUS.name:
        account.identify(owner, "cluster" if is_part_of_cluster(user) else "users")
