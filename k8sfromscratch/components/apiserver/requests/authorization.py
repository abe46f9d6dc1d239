"""Converts requests to the attributes that authorizers evaluate."""

from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.core.identity.access import Attributes, UserInfo


def build_attributes(user: UserInfo, info: RequestInfo) -> Attributes:
    if not info.is_resource:
        return Attributes(user, info.verb, path=info.path)
    return Attributes(
        user,
        info.verb,
        info.namespace,
        info.group,
        info.version,
        info.resource,
        info.subresource,
        info.name,
        field_selector="" if info.field_selector and info.is_watch_path else info.field_selector,
    )
