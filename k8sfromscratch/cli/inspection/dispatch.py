"""Connects to the cluster of the kubeconfig and calls the module of a command."""

import argparse
from collections.abc import Awaitable, Callable, Mapping

from k8sfromscratch.cli.inspection import history, logs, trace, what_if, why
from k8sfromscratch.cli.inspection.connection import Connection
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig

Command = Callable[[Connection, argparse.Namespace], Awaitable[int]]

MODULES: Mapping[str, Command] = {
    "why": why.run,
    "what-if": what_if.run,
    "history": history.run,
    "logs": logs.run,
    "trace": trace.run,
}


async def ask(arguments: argparse.Namespace) -> int:
    """Runs the command in `arguments`, and returns its exit code."""
    access = load_kubeconfig(arguments.kubeconfig or find_kubeconfig(), context=arguments.context)
    client = Client(transport_for(access))
    try:
        return await MODULES[arguments.command](Connection(client, arguments.namespace or access.namespace), arguments)
    finally:
        await client.close()
