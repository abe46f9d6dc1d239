"""The cluster and the namespace of a question."""

import argparse
import asyncio
import re
import sys
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.client.resources import ResourceNotServed, Resources
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.tools.inspection.errors import InspectionError, describe_error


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


def with_connection(
    command: Callable[[Connection, argparse.Namespace], Awaitable[int]],
    run_loop: Callable[[Coroutine[Any, Any, int]], int] = asyncio.run,
) -> Callable[[argparse.Namespace], int]:
    """Decorates a command's `run`: connects to the cluster of `options.add_namespace`, and prints errors with a remedy."""

    async def connect(arguments: argparse.Namespace) -> int:
        access = load_kubeconfig(arguments.kubeconfig or find_kubeconfig(), context=arguments.context)
        client = Client(transport_for(access))
        try:
            return await command(Connection(client, arguments.namespace or access.namespace), arguments)
        finally:
            await client.close()

    def run(arguments: argparse.Namespace) -> int:
        raise_on_signals()
        try:
            return run_loop(connect(arguments))
        except (ApiError, TransportError, Fatal, InspectionError) as error:
            print(f"kfs: {describe_error(error)}", file=sys.stderr)
            return 1

    return run
