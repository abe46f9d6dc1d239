"""Defines Resource: a served kind with its names, verbs and paths.

`api.registry` lists the built-in resources. For each version of a CustomResourceDefinition, the apiserver creates a
Resource at run time.
"""

from dataclasses import field, fields
from operator import attrgetter

from k8sfromscratch.common.records import record


@record
class Resource:
    """A resource in a served group and version.

    `verbs` are those in discovery documents. `subresources` are path segments, for example `status`, `scale` or `log`.
    `listed_as` is the kind of the list, if it is not the kind with the suffix `List`. `custom` is true if a
    CustomResourceDefinition defines the resource.
    """

    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool = True
    singular: str = ""
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    subresources: tuple[str, ...] = ()
    verbs: tuple[str, ...] = field(
        default=("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
    )
    listed_as: str = ""
    custom: bool = False

    def __eq__(self, other: object) -> bool:
        # Each request compares resources several times, mostly with the same object or with another plural. The
        # comparison that `dataclass` generates creates two tuples first.
        if self is other:
            return True
        return isinstance(other, Resource) and self.plural == other.plural and _values(self) == _values(other)

    def __hash__(self) -> int:
        return hash((self.group, self.version, self.plural))

    @property
    def api_version(self) -> str:
        """The API version of objects, for example `v1` or `apps/v1`."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def group_resource(self) -> str:
        """The name with its group, for example `pods` or `deployments.apps`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def list_kind(self) -> str:
        return self.listed_as or f"{self.kind}List"

    def path(self, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
        """Returns the REST path, for example `/api/v1/namespaces/default/pods/x/log`.

        If `namespace` is None, the path of a namespaced resource includes all namespaces.
        """
        parts = ["/apis", self.group, self.version] if self.group else ["/api", self.version]
        if namespace is not None and self.namespaced:
            parts += ["namespaces", namespace]
        parts.append(self.plural)
        if name is not None:
            parts.append(name)
        if subresource is not None:
            parts.append(subresource)
        return "/".join(parts)


_values = attrgetter(*(field.name for field in fields(Resource)))
