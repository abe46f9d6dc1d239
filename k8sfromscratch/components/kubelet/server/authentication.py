"""Authentication and authorization for the kubelet's HTTPS server.

A client authenticates with a certificate of the cluster's CA or with a bearer token, which the apiserver checks
(TokenReview). In the mode Webhook, the kubelet sends a SubjectAccessReview to the apiserver. It asks whether the client
has a permission for `nodes/…` that the route of the request requires (`http_api`).

The apiserver's own user, kube-apiserver-kubelet-client, and the group system:masters always have access. So `kubectl
exec` does not need another request from the kubelet to the apiserver.
"""

from collections.abc import Sequence

from k8sfromscratch.api.errors import Forbidden, Unauthorized
from k8sfromscratch.client import Client
from k8sfromscratch.client.delegated_access import MASTERS, DelegatedAccess, Lifetimes
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.core.identity.access import UserInfo

APISERVER_USER = "kube-apiserver-kubelet-client"
LIFETIMES = Lifetimes(token_s=120.0, allowed_s=300.0, denied_s=30.0)
"""The defaults of KubeletConfiguration."""

_VERBS = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


class AccessControl:
    """Authenticates and authorizes the requests of one server."""

    def __init__(self, client: Client, env: Env, node_name: str, *, webhook: bool, tokens: bool) -> None:
        self._access = DelegatedAccess(client, env, tokens=tokens, lifetimes=LIFETIMES)
        self._node_name = node_name
        self._webhook = webhook

    async def check(self, request: Request, subresources: Sequence[str]) -> UserInfo:
        """Returns the user if it has a permission for one of these subresources of `nodes` (KEP-2862).

        Raises Unauthorized or Forbidden, or InternalError if the apiserver does not respond.
        """
        user = await self._access.authenticate(request)
        if user is None:
            raise Unauthorized("a client certificate of the cluster's CA is required")
        if request.account is not None:
            request.account.identify(user.owner, "cluster" if user.name == APISERVER_USER else "users")
        if not self._webhook or MASTERS in user.groups or user.name == APISERVER_USER:
            return user
        verb = _VERBS.get(request.method, request.method.lower())
        problem = ""
        for subresource in subresources:
            attributes = {
                "verb": verb,
                "version": "v1",
                "resource": "nodes",
                "subresource": subresource,
                "name": self._node_name,
            }
            problem = await self._access.problem(user, resourceAttributes=attributes)
            if not problem:
                return user
        raise Forbidden(
            f"Forbidden (user={user.name}, verb={verb}, resource=nodes, subresource(s)=[{' '.join(subresources)}]):"
            f" {problem}"
        )
