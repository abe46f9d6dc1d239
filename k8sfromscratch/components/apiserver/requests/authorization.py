"""Converts requests to the attributes that authorizers evaluate."""

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.core.apiserver.authz.types import Attributes, UserInfo


def build_attributes(user: UserInfo, info: RequestInfo, request: Request) -> Attributes:
    if not info.is_resource:
        return Attributes(user, info.verb, path=info.path)
    selector = request.arg("fieldSelector") if info.verb in ("list", "watch", "deletecollection") else ""
    return Attributes(
        user,
        info.verb,
        info.namespace,
        info.group,
        info.version,
        info.resource,
        info.subresource,
        info.name,
        field_selector=selector,
    )
