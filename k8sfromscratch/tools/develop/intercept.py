"""`kfs intercept service/NAME --port PORT -- COMMAND` sends a Service's traffic to a local program.

The command joins the Service's agent, checks that the agent reaches the pods, and only then points the Service's selector
to it. It never repeats this: if a user or a GitOps tool applies the Service, the intercept ends.

If the command is killed, the pods answer again within 10 s, and the agent restores the selector. If the user may not
create Roles, as with `edit`, the agent only passes the traffic on, until the next intercept, `kubectl apply` or
`--restore`. If the connection breaks or the agent is evicted, the command ends the program, and restores the Service if
it can. An update of the workload does not end the intercept.

If NetworkPolicies restrict the clients of the pods, further policies admit the same clients to the agent, and the agent
to the pods. The command refuses to start if an egress rule of another namespace would block the agent. It only warns
for an `ipBlock` there, or if the user may not read the policies of all namespaces.
"""

import argparse
import asyncio
import contextlib
import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import JOBS, PODS, SERVICES
from k8sfromscratch.api.selectors.labels import format_selector
from k8sfromscratch.client import TransportError, retry_on_conflict
from k8sfromscratch.command_options import parse_port
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.network.intercept import agent_objects, diversion
from k8sfromscratch.core.network.intercept.target import (
    Target,
    TargetError,
    build_target,
    check_service,
    choose_container,
    choose_port,
)
from k8sfromscratch.tools.develop.agent.tunnel import Refusal
from k8sfromscratch.tools.develop.agent_job import AgentJob
from k8sfromscratch.tools.develop.container import read_container
from k8sfromscratch.tools.develop.program import add_shared_options, run_program, with_fast_loop
from k8sfromscratch.tools.develop.session import Session, report
from k8sfromscratch.tools.inspection.connection import Connection

CHECK_S = 2.0
REACH_TIMEOUT_S = 20.0
"""kube-proxy must have added the agent's new Service after this time."""
LEAVE_TIMEOUT_S = 15.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("service", type=_parse_service, metavar="service/NAME", help="the Service to intercept")
    command = parser.add_argument(
        "command", nargs="+", metavar="COMMAND", help="the program and its arguments, after --"
    )
    # With nargs="*", Python 3.11 accepts no options between the two positional arguments.
    command.required = False
    parser.add_argument(
        "--port",
        action="append",
        default=[],
        type=_parse_port,
        metavar="LOCAL[:PORT]",
        help="port of the program, and name or number of the Service's port if it is ambiguous; can be repeated",
    )
    parser.add_argument(
        "--header", type=_parse_header, metavar="NAME=VALUE", help="divert only HTTP requests with this header"
    )
    parser.add_argument("-c", "--container", help="the container whose variables and files the program gets")
    parser.add_argument(
        "--restore", action="store_true", help="end all intercepts of the Service and remove their agent; no COMMAND"
    )
    add_shared_options(parser)


@with_fast_loop
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    if arguments.restore and not (arguments.command or arguments.port or arguments.header):
        return await _restore_all(connection, arguments.service)
    if arguments.restore or not arguments.command or not arguments.port:
        raise Fatal(
            "write either `kfs intercept service/NAME --port PORT -- COMMAND`, or only `service/NAME --restore`"
        )
    try:
        return await _intercept(connection, arguments)
    except (TargetError, ConfigError, Refusal) as error:
        raise Fatal(f"cannot intercept service/{arguments.service}: {error}") from error


async def _intercept(connection: Connection, arguments: argparse.Namespace) -> int:
    client, name = connection.client, arguments.service
    service = await client.get(SERVICES, name, connection.namespace)
    check_service(service)
    selector = format_selector({"matchLabels": diversion.find_own_selector(service)})
    target = build_target(service, (await client.list(PODS, connection.namespace, label_selector=selector))["items"])
    needs_http = arguments.header is not None
    ports = {choose_port(target, local, port, needs_http=needs_http): local for local, port in arguments.port}
    if len(ports) < len(arguments.port):
        raise TargetError("two --port options lead to the same port of the pods")
    chosen = choose_container(target.pod, next(iter(ports)), arguments.container)
    container = await read_container(client, target.pod, chosen)

    agent, has_joined = AgentJob(connection, arguments.image, target), False
    try:
        async with agent.open(ports, arguments.header, arguments.network) as (session, tunnel):
            has_joined = True
            try:
                await _divert(connection, agent, session, target)
                _announce(arguments, session)
                container = replace(container, variables={**session.variables, **container.variables})
                return await run_program(arguments, session, tunnel, container, _check(connection, name, agent.name))
            finally:
                await _leave(connection, name, agent, session)
    finally:
        if not has_joined and agent.name and diversion.find_agent(await _get(connection, name)) != agent.name:
            await agent.delete()


async def _divert(connection: Connection, agent: AgentJob, session: Session, target: Target) -> None:
    if is_condition_true(target.pod, "Ready") and diversion.find_agent(target.service) != agent.name:
        await _wait_for_pods(session, (await _get(connection, agent.name))["spec"]["clusterIP"], target)
    await _patch(
        connection, target.service["metadata"]["name"], partial(diversion.build_diverting_patch, agent=agent.name)
    )


async def _wait_for_pods(session: Session, address: str, target: Target) -> None:
    """Waits until the agent reaches any port of the pods. Raises TargetError."""

    async def reach(port: int) -> None:
        while True:
            with contextlib.suppress(OSError):
                # Without the node's rule, the first packet is lost, and TCP would repeat it only after a second.
                (await asyncio.wait_for(session.dial_in_cluster(address, port), 1.0)).close()
                return
            await asyncio.sleep(0.2)

    try:
        await asyncio.wait_for(run_until_first(*map(reach, target.pod_ports)), REACH_TIMEOUT_S)
    except TimeoutError:
        raise TargetError("the agent cannot connect to its pods; check the NetworkPolicies for egress") from None


def _announce(arguments: argparse.Namespace, session: Session) -> None:
    name = f"service/{arguments.service}"
    if not session.can_agent_restore:
        report(
            f"the agent may not change {name}, which needs a Role. If this command is killed, the pods get their traffic"
            f" back through the agent, which stays until `kfs intercept {name} --restore`"
        )
    report(
        "connections that are already open stay with the pods. If a proxy or an ingress controller keeps such"
        " connections, restart it or the pods, so that all its requests arrive"
    )
    what = f"requests with the header {': '.join(arguments.header)}" if arguments.header else "new connections"
    report(f"{name} sends {what} to port {', '.join(str(local) for local, _ in arguments.port)} of the program")


async def _check(connection: Connection, name: str, agent: str) -> None:
    """Raises Fatal when the Service no longer selects the agent."""
    while True:
        await asyncio.sleep(CHECK_S)
        try:
            if diversion.find_agent(await _get(connection, name)) != agent:
                raise Fatal(
                    f"the intercept has ended, because a user or a tool has restored the selector of service/{name};"
                    " pause GitOps tools for this Service, and run the command again"
                )
        except NotFound:
            raise Fatal(f"the intercept has ended, because service/{name} was deleted") from None
        except (ApiError, TransportError):
            continue  # the tunnel decides whether the cluster is gone


async def _leave(connection: Connection, name: str, agent: AgentJob, session: Session) -> None:
    """Restores the Service unless another developer still uses the agent."""

    async def restore() -> None:
        with contextlib.suppress(NotFound):
            await _patch(connection, name, partial(diversion.build_restoring_patch, agent=agent.name))

    async def leave(session: Session) -> None:
        with contextlib.closing(await session.tunnel.open(action="leave")) as channel:
            if channel.answer and channel.answer["is_last"]:
                await restore()
                await channel.write(b"restored")
                await channel.read()

    try:
        async with asyncio.timeout(LEAVE_TIMEOUT_S):
            with contextlib.suppress(OSError):
                return await leave(session)
            # If only our tunnel is broken, other developers may still have theirs.
            with contextlib.suppress(OSError, TransportError):
                async with agent.run_tunnel(second := Session({}, (), ())):
                    return await leave(second)
            await restore()
            await agent.delete()
    except (TimeoutError, ApiError, TransportError) as error:
        report(f"service/{name} may still select the agent ({error or 'timeout'}); --restore corrects this")


async def _restore_all(connection: Connection, name: str) -> int:
    await _patch(connection, name, diversion.build_restoring_patch)
    with contextlib.suppress(NotFound):
        job = await connection.client.get(JOBS, agent_objects.name_job(name), connection.namespace)
        if agent_objects.name_agent(job):
            await AgentJob(connection, None, job=job).delete()
    report(f"service/{name} selects its pods")
    return 0


async def _patch(connection: Connection, name: str, build: Callable[[Object], Object | None]) -> None:
    async def attempt() -> None:
        service = await _get(connection, name)
        while patch := build(service):
            service = await connection.client.patch(
                SERVICES, name, patch, connection.namespace, field_manager=diversion.FIELD_MANAGER
            )

    await retry_on_conflict(attempt)


async def _get(connection: Connection, name: str) -> Object:
    return await connection.client.get(SERVICES, name, connection.namespace)


def _parse_service(text: str) -> str:
    if not (found := re.fullmatch(r"(?:(?:service|services|svc)/)?([a-z0-9-]+)", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a Service: write service/NAME")
    return found[1]


def _parse_port(text: str) -> tuple[int, str]:
    local, _, port = text.partition(":")
    if not parse_port(local):
        raise argparse.ArgumentTypeError("0 is not a port")
    return int(local), port


def _parse_header(text: str) -> tuple[str, str]:
    if not (found := re.fullmatch(r"([\w.-]+)=([!-~](?:[ -~]*[!-~])?)", text, re.ASCII)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a header: write NAME=VALUE, such as x-dev=me")
    return found[1].lower(), found[2]
