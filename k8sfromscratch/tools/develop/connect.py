"""`kfs connect -- COMMAND` runs a local program that can resolve and reach the cluster's Services and pods."""

import argparse
import contextlib

from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.tools.develop.agent_job import AgentJob
from k8sfromscratch.tools.develop.container import Container
from k8sfromscratch.tools.develop.program import add_shared_options, run_program, with_fast_loop
from k8sfromscratch.tools.inspection.connection import Connection


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("command", nargs="+", metavar="COMMAND", help="the program and its arguments, after --")
    add_shared_options(parser)


@with_fast_loop
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    agent = AgentJob(connection, arguments.image)
    try:
        async with agent.open({}, None, arguments.network) as (session, tunnel):
            return await run_program(arguments, session, tunnel, Container())
    finally:
        with contextlib.suppress(TransportError):  # the agent then ends by itself
            await agent.delete()
