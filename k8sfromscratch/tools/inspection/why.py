"""`kfs why TYPE/NAME`: prints the explanation of an object."""

import argparse
from collections.abc import Iterator

from k8sfromscratch import command_options
from k8sfromscratch.tools.explain.answer import explain
from k8sfromscratch.tools.explain.types import Explanation, NodeResult
from k8sfromscratch.tools.inspection.connection import Connection, with_connection
from k8sfromscratch.tools.inspection.gather import read_snapshot

NODES_MAX = 20
"""Number of nodes in the table. A large cluster has many equal lines."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("target", metavar="TYPE/NAME", help="the object, such as pod/web-0, service/web or pvc/data")
    command_options.add_namespace(parser)


async def answer(connection: Connection, arguments: argparse.Namespace) -> int:
    """Prints why the object `arguments.target` is in its state."""
    resource, name, namespace = await connection.resolve(arguments.target)
    obj = await connection.client.get(resource, name, namespace)
    snapshot = await read_snapshot(connection.client, namespace, connection.now())
    print("\n".join(format_explanation(explain(resource, obj, snapshot))))
    return 0


run = with_connection(answer)


def format_explanation(explanation: Explanation) -> Iterator[str]:
    """Yields the lines of the answer: the cause, the remedy, details, and a table of nodes."""
    yield explanation.cause
    if explanation.remedy:
        yield f"Remedy: {explanation.remedy}"
    if explanation.details:
        yield ""
        yield from explanation.details
    if explanation.nodes:
        yield ""
        yield from format_nodes(explanation.nodes)


def format_nodes(nodes: tuple[NodeResult, ...]) -> Iterator[str]:
    width = max(len("NODE"), *(len(result.node) for result in nodes)) + 2
    yield f"{'NODE':{width}}RESULT"
    for result in nodes[:NODES_MAX]:
        text = f"{result.plugin}: {result.reason}" if result.plugin else f"score {result.score:g}"
        yield f"{result.node:{width}}{text}"
    if len(nodes) > NODES_MAX:
        yield f"… and {len(nodes) - NODES_MAX} more nodes"
