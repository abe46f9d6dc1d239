"""The cluster and the namespace of a question."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime

from k8sfromscratch.api.resource import Resource
from k8sfromscratch.cli.inspection.errors import InspectionError
from k8sfromscratch.client import Client
from k8sfromscratch.client.resources import ResourceNotServed, Resources


@dataclass(frozen=True, slots=True)
class Connection:
    client: Client
    namespace: str

    def now(self) -> datetime:
        return datetime.now(UTC)

    async def resolve(self, target: str) -> tuple[Resource, str, str | None]:
        """Returns the resource, name and namespace of `TYPE/NAME`. The namespace is None for a cluster-scoped object.

        Raises InspectionError.
        """
        if not re.fullmatch(r"[^/\s]+/[^/\s]+", target):
            raise InspectionError(f"{target!r} names no object: write TYPE/NAME, such as pod/web")
        kind, _, name = target.partition("/")
        try:
            resource = await Resources(self.client).by_name(kind)
        except ResourceNotServed as error:
            raise InspectionError(f"{error} `kubectl api-resources` lists the known types") from error
        return resource, name, self.namespace if resource.namespaced else None
