"""The RBAC authorizer: allows a request if a role that is bound to the user allows it. It never denies a request.

    subject (user or group) ──> bindings, cluster-wide and by namespace ──> roles ──> rules ──> allowed?

The authorizer updates its indexes with the changes in the cache. A decision therefore reads only the bindings of the
user. A service account is identified by its user name (`system:serviceaccount:NAMESPACE:NAME`).

The clusterrole-aggregation controller fills in the rules of aggregated ClusterRoles.
"""

from collections.abc import Callable, Iterator
from typing import Any

from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.decisions.authz.rules import Rule
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo

RBAC_GROUP = "rbac.authorization.k8s.io"

_DECISIONS_BYTES_MAX = 1024**2
"""The size of the cache of decisions.

Clients often repeat the same kinds of requests. The limit is needed because requests can contain any namespace.
"""

Subject = tuple[str, str]
"""("User", name) or ("Group", name)."""

RoleKey = tuple[str, str]
"""(namespace, name). The namespace of a ClusterRole is empty."""

_INDEXED = (CLUSTER_ROLES, ROLES, CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS)


@record
class Binding:
    """A RoleBinding, or a ClusterRoleBinding, whose `namespace` is empty."""

    namespace: str
    name: str
    role: RoleKey
    subjects: tuple[Subject, ...]

    def describe(self, subject: Subject) -> str:
        """Returns upstream's text for the audit log and access reviews: how the subject gets the role.

        For example `RoleBinding "readers/default" of Role "reader" to User "ann"`.
        """
        binding = (
            f'RoleBinding "{self.name}/{self.namespace}"' if self.namespace else f'ClusterRoleBinding "{self.name}"'
        )
        role = f'Role "{self.role[1]}"' if self.role[0] else f'ClusterRole "{self.role[1]}"'
        return f'{binding} of {role} to {subject[0]} "{subject[1]}"'


class RbacAuthorizer:
    """The RBAC authorizer with its indexes. Always use it with the same view."""

    def __init__(self) -> None:
        self._seen: tuple[int, ...] = ()
        self._marks: dict[Resource, object | None] = dict.fromkeys(_INDEXED)
        self._roles: dict[RoleKey, tuple[Rule, ...]] = {}
        self._bindings: dict[tuple[Resource, str], Binding] = {}
        self._by_subject: dict[tuple[str, Subject], dict[str, Binding]] = {}
        self._decisions = BoundedCache[tuple[str, ...], Decision](_DECISIONS_BYTES_MAX)

    def authorize(self, a: Attributes, view: CachedView) -> Decision:
        self._follow(view)
        user = a.user
        # The key has no object name, because only decisions that are valid for all names are cached.
        key = (user.name, *user.groups, "", a.verb, a.namespace, a.group, a.resource, a.subresource, a.path)
        cached = self._decisions.get(key)
        if cached is not None:
            return cached
        missing: list[str] = []
        for binding, subject in self._list_bindings(user, a.namespace):
            rules = self._roles.get(binding.role)
            if rules is None:
                missing.append(_describe_missing_role(binding.role))
                continue
            for rule in rules:
                if rule.allows(a):
                    decision = Decision(True, f"RBAC: allowed by {binding.describe(subject)}")
                    if not rule.names:
                        self._decisions.put(key, decision)
                    return decision
        return Decision(False, f"RBAC: {_join_messages(missing)}" if missing else "")

    def list_rules(self, user: UserInfo, namespace: str, view: CachedView) -> tuple[list[Rule], list[str]]:
        """Returns all rules that the user has in a namespace, and messages about missing roles.

        If `namespace` is empty, the result contains only cluster-wide rules.
        """
        self._follow(view)
        rules: dict[Rule, None] = {}
        missing: dict[str, None] = {}
        for binding, _ in self._list_bindings(user, namespace):
            role_rules = self._roles.get(binding.role)
            if role_rules is None:
                missing[_describe_missing_role(binding.role)] = None
            else:
                rules.update(dict.fromkeys(role_rules))
        return list(rules), list(missing)

    def find_role_rules(self, role: RoleKey, view: CachedView) -> tuple[Rule, ...] | None:
        self._follow(view)
        return self._roles.get(role)

    def _list_bindings(self, user: UserInfo, namespace: str) -> Iterator[tuple[Binding, Subject]]:
        """Yields the user's bindings for the namespace, cluster-wide ones first.

        A binding that contains several subjects of the user is yielded several times.
        """
        subjects: list[Subject] = [("User", user.name)]
        subjects += [("Group", group) for group in user.groups]
        for scope in ("", namespace) if namespace else ("",):
            for subject in subjects:
                for binding in self._by_subject.get((scope, subject), {}).values():
                    yield binding, subject

    def _follow(self, view: CachedView) -> None:
        seen = tuple([view.changes(resource) for resource in _INDEXED])
        if seen == self._seen:
            return
        self._decisions.clear()
        for resource in (CLUSTER_ROLES, ROLES):
            self._apply(resource, view, self._put_role)
        for resource in (CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS):
            self._apply(resource, view, self._put_binding)
        self._seen = seen

    def _apply(
        self, resource: Resource, view: CachedView, put: Callable[[Resource, str, dict[str, Any] | None], None]
    ) -> None:
        delta = view.delta(resource, self._marks[resource])
        if delta.reset:
            for key in self._keys(resource):
                put(resource, key, None)
        for key, obj in delta.changed:
            put(resource, key, obj)
        self._marks[resource] = delta.mark

    def _keys(self, resource: Resource) -> list[str]:
        if resource is CLUSTER_ROLES:
            return [name for namespace, name in self._roles if not namespace]
        if resource is ROLES:
            return [f"{namespace}/{name}" for namespace, name in self._roles if namespace]
        return [key for which, key in self._bindings if which is resource]

    def _put_role(self, resource: Resource, key: str, obj: dict[str, Any] | None) -> None:
        namespace, _, name = key.rpartition("/")
        if obj is None:
            self._roles.pop((namespace, name), None)
        else:
            self._roles[namespace, name] = tuple(Rule.of(rule) for rule in obj.get("rules") or ())

    def _put_binding(self, resource: Resource, key: str, obj: dict[str, Any] | None) -> None:
        old = self._bindings.pop((resource, key), None)
        if old is not None:
            for subject in old.subjects:
                bound = self._by_subject[old.namespace, subject]
                bound.pop(key, None)
                if not bound:
                    del self._by_subject[old.namespace, subject]
        if obj is not None:
            binding = _parse_binding(obj)
            self._bindings[resource, key] = binding
            for subject in binding.subjects:
                self._by_subject.setdefault((binding.namespace, subject), {})[key] = binding


def _parse_binding(obj: dict[str, Any]) -> Binding:
    """Parses a RoleBinding or ClusterRoleBinding."""
    namespace = obj["metadata"].get("namespace") or ""
    subjects = {
        subject: None for item in obj.get("subjects") or () if (subject := _parse_subject(item, namespace)) is not None
    }
    return Binding(namespace, obj["metadata"]["name"], find_role_key(obj), tuple(subjects))


def find_role_key(binding: dict[str, Any]) -> RoleKey:
    reference = binding.get("roleRef") or {}
    namespace = binding["metadata"].get("namespace") or "" if reference.get("kind") == "Role" else ""
    return namespace, reference.get("name", "")


def _parse_subject(item: dict[str, Any], namespace: str) -> Subject | None:
    kind, name = item.get("kind"), item.get("name", "")
    if kind == "ServiceAccount":
        space = item.get("namespace") or namespace
        return ("User", f"system:serviceaccount:{space}:{name}") if space else None
    if kind in ("User", "Group"):
        return kind, name
    return None


def _describe_missing_role(role: RoleKey) -> str:
    return f'{"role" if role[0] else "clusterrole"}.{RBAC_GROUP} "{role[1]}" not found'


def _join_messages(messages: list[str]) -> str:
    unique = list(dict.fromkeys(messages))
    return unique[0] if len(unique) == 1 else "[" + ", ".join(unique) + "]"
