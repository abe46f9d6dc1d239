"""Finds the FlowSchema of a request: the first that matches, by `matchingPrecedence`, then by name.

A schema matches if one of its rules contains both the user and the resource or path of the request.

Source: apiserver/pkg/util/flowcontrol/rule.go.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.core.identity.access import UserInfo

_ACCOUNT = "system:serviceaccount:"


class Subject(NamedTuple):
    """The attributes of a request that FlowSchemas compare.

    `resource` contains the subresource (`pods/log`). It is empty for requests without a resource.
    """

    verb: str
    group: str
    resource: str
    namespace: str
    path: str


@record
class FlowSchema:
    name: str
    uid: str
    level: str
    distinguisher: str
    """ByUser or ByNamespace: each has its own flow. If it is empty, all requests of the schema are one flow."""
    rules: Sequence[Object]

    def matches(self, user: UserInfo, subject: Subject) -> bool:
        return any(_matches(rule, user, subject) for rule in self.rules)

    def flow(self, user: UserInfo, subject: Subject) -> str:
        """Returns the name of the request's flow. Requests of the same flow share queues."""
        return {"ByUser": user.name, "ByNamespace": subject.namespace}.get(self.distinguisher, "")


def flow_schemas(objects: Iterable[Object]) -> list[FlowSchema]:
    """Parses FlowSchemas. Returns them in the order in which they are compared with a request."""
    ordered = sorted(
        objects, key=lambda each: (each["spec"].get("matchingPrecedence") or 1000, each["metadata"]["name"])
    )
    return [
        FlowSchema(
            each["metadata"]["name"],
            each["metadata"].get("uid", ""),
            (each["spec"].get("priorityLevelConfiguration") or {}).get("name", ""),
            (each["spec"].get("distinguisherMethod") or {}).get("type", ""),
            each["spec"].get("rules") or (),
        )
        for each in ordered
    ]


def _matches(rule: Object, user: UserInfo, subject: Subject) -> bool:
    if not any(_is_subject(each, user) for each in rule.get("subjects") or ()):
        return False
    if subject.resource:
        return any(_covers_resource(each, subject) for each in rule.get("resourceRules") or ())
    return any(
        _has(each["verbs"], subject.verb) and any(_covers_path(url, subject.path) for url in each["nonResourceURLs"])
        for each in rule.get("nonResourceRules") or ()
    )


def _is_subject(subject: Object, user: UserInfo) -> bool:
    match subject.get("kind"):
        case "User":
            return subject["user"]["name"] in ("*", user.name)
        case "Group":
            name = subject["group"]["name"]
            return name == "*" or name in user.groups
        case "ServiceAccount":
            account = subject["serviceAccount"]
            prefix = f"{_ACCOUNT}{account['namespace']}:"
            return user.name.startswith(prefix) if account["name"] == "*" else user.name == prefix + account["name"]
    return False


def _covers_resource(rule: Object, subject: Subject) -> bool:
    return (
        _has(rule["verbs"], subject.verb)
        and _has(rule["resources"], subject.resource)
        and _has(rule["apiGroups"], subject.group)
        and (
            _has(rule.get("namespaces") or (), subject.namespace)
            if subject.namespace
            else bool(rule.get("clusterScope"))
        )
    )


def _covers_path(url: str, path: str) -> bool:
    return url in ("*", path) or path.startswith(url.removesuffix("*").rstrip("/") + "/")


def _has(names: Sequence[str], name: str) -> bool:
    return name in names or "*" in names
