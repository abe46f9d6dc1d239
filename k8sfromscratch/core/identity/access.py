"""The data types of authorization: the user and the attributes of a request, and the decision about it."""

from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from k8sfromscratch.common.records import record


@record
class UserInfo:
    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def owner(self) -> str:
        """The name for fair shares. A tenant can create service accounts, so those of a namespace are one owner."""
        return self.name.rpartition(":")[0] if self.name.startswith("system:serviceaccount:") else self.name


ANONYMOUS = UserInfo("system:anonymous", ("system:unauthenticated",))
LOOPBACK = UserInfo("system:apiserver", ("system:masters", "system:authenticated"))
"""The apiserver itself, and the components that run in the same process."""


class Attributes(NamedTuple):
    """The attributes of one request for authorization.

    `verb` is a verb of the API (get list watch create update patch delete deletecollection), the lower-case HTTP method
    of a path that is not a resource, or a special verb (impersonate, bind, escalate). Requests without a resource have
    only a user, a verb and a path.
    """

    user: UserInfo
    verb: str
    namespace: str = ""
    group: str = ""
    version: str = ""
    resource: str = ""
    subresource: str = ""
    name: str = ""
    path: str = ""
    field_selector: str = ""
    """The field selector of a list or watch request. Kubelets can list only pods that are bound to their node."""

    @property
    def is_resource(self) -> bool:
        return bool(self.resource)


@record
class Decision:
    """The decision of an authorizer. `denied` ends the chain of authorizers.

    If a decision is neither allowed nor denied, the next authorizer decides.
    """

    allowed: bool
    reason: str = ""
    denied: bool = False
