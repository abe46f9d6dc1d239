"""`kfs trace COMMAND…`: runs a command, and prints what happens in the cluster because of it, with the duration of each step.

    command ──► trace_proxy ──► apiserver          requests, with the durations of their steps
                                    │
    Timeline ◄── informers ◄────────┘              changes of objects and Events: controllers, scheduler, kubelets

It ends when all objects that the command has written, and their dependents, have finished: Pods run, claims are bound. The
steps are printed on the standard error, so that the command's own output stays usable.

The duration of a step begins with its cause: the previous step of the same object, or of its owner. The exit code is 1
after the timeout, if the command sends no request or the export fails, and otherwise that of the command. Ctrl-C
interrupts the command. `kfs trace` then follows the objects that the command has written; a second Ctrl-C ends it.
"""

import argparse
import asyncio
import logging
import os
import re
import secrets
import shlex
import signal
import sys
import time
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from tempfile import TemporaryDirectory

import orjson

from k8sfromscratch import command_options
from k8sfromscratch.api.errors import Forbidden, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    CRON_JOBS,
    DAEMON_SETS,
    DEPLOYMENTS,
    ENDPOINT_SLICES,
    EVENTS,
    JOBS,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    REPLICA_SETS,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, Informer, Informers, TransportError, informer
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.kubeconfig_files import find_kubeconfig
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.span_exporter import SpanExporter
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.core.telemetry.tracing.configuration import build_url
from k8sfromscratch.core.telemetry.tracing.otlp import build_export
from k8sfromscratch.core.telemetry.tracing.spans import build_spans
from k8sfromscratch.core.telemetry.tracing.timeline import Step, Timeline
from k8sfromscratch.core.telemetry.tracing.traceparent import TraceParent
from k8sfromscratch.tools.inspection.connection import Connection, with_connection
from k8sfromscratch.tools.inspection.errors import InspectionError
from k8sfromscratch.tools.inspection.trace_proxy import TraceProxy

FOLLOWED = (
    DEPLOYMENTS,
    REPLICA_SETS,
    STATEFUL_SETS,
    DAEMON_SETS,
    CRON_JOBS,
    JOBS,
    PODS,
    SERVICES,
    ENDPOINT_SLICES,
    PERSISTENT_VOLUME_CLAIMS,
    EVENTS,
)
QUIET_S = 0.5
"""The trace ends if all objects have finished and nothing has happened for this time. The last Events come late."""
POLL_S = 0.05
OUTAGE_POLL_S = 1.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="COMMAND",
        help="the command with its arguments, such as kubectl apply -f web.yaml. The options of kfs come before it.",
    )
    parser.add_argument(
        "--timeout",
        type=float,
        default=60.0,
        help="seconds to wait after the command until its objects have finished (default: %(default)g)",
    )
    parser.add_argument("--output", type=Path, metavar="FILE", help="write the spans in OpenTelemetry's JSON format")
    parser.add_argument(
        "--otlp",
        default="",
        metavar="ENDPOINT",
        help="send the spans to an OpenTelemetry collector, such as localhost:4318",
    )
    command_options.add_namespace(parser)


@with_connection
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    """Returns the exit code of the command, or 1 if its objects do not finish in time."""
    arguments.words = command_options.drop_separator(arguments.words)
    if not arguments.words:
        raise InspectionError("the command is missing: write for example `kfs trace kubectl apply -f web.yaml`")
    if arguments.output:
        _write_file(arguments.output, b"")  # a mistake in its name must not cost the trace
    trace = _Trace(connection, arguments)
    followed = await _find_readable(connection.client, None)
    namespace = None
    if PODS not in followed:
        namespace = connection.namespace
        followed = await _find_readable(connection.client, namespace)
    logging.getLogger(informer.__name__).setLevel(logging.ERROR)  # the trace reports outages itself
    informers = Informers(connection.client, Env())
    watched = {resource: informers.get(resource, namespace=namespace) for resource in followed}
    watching = [asyncio.create_task(informers.run()), asyncio.create_task(trace.report_outages())]
    try:
        for resource, objects in watched.items():
            await objects.wait_synced()
            trace.follow(resource, objects)
        code = await trace.run_command()
        if code == 128 + signal.SIGTERM:
            return code  # whoever ended the command does not wait for its objects
        unfinished = await trace.wait()
    finally:
        for task in watching:
            task.cancel()
        await asyncio.wait(watching)
    await trace.export()
    if unfinished and trace.is_out:
        raise InspectionError(f"not finished after {arguments.timeout:g} s, because the apiserver does not answer")
    if unfinished:
        raise InspectionError(
            f"not finished after {arguments.timeout:g} s: {', '.join(unfinished[:3])}: `kfs why` explains the reason"
        )
    return code


async def _find_readable(client: Client, namespace: str | None) -> list[Resource]:
    """Returns the resources that the user may list."""

    async def is_readable(resource: Resource) -> bool:
        try:
            await client.list(resource, namespace, limit=1)
        except (Forbidden, NotFound):
            return False
        return True

    readable = await asyncio.gather(*map(is_readable, FOLLOWED))
    return [resource for resource, is_listed in zip(FOLLOWED, readable, strict=True) if is_listed]


class _Trace:
    """One run of a command."""

    def __init__(self, connection: Connection, arguments: argparse.Namespace) -> None:
        self._connection, self._arguments = connection, arguments
        self._parent = TraceParent(secrets.token_hex(16), secrets.token_hex(8))
        self._timeline = Timeline()
        self._started_s, self._started_ns = 0.0, 0
        self._last_s = 0.0
        self._is_begun = False
        self.is_out = False
        """Whether the apiserver does not answer."""

    async def report_outages(self) -> None:
        """Prints one line if the apiserver no longer answers, and one when it answers again. Runs until canceled."""
        while True:
            await asyncio.sleep(OUTAGE_POLL_S)
            if not self._is_begun:
                continue
            try:
                await self._connection.client.raw("GET", "/version")
                is_out = False
            except TransportError:
                is_out = True
            if is_out != self.is_out:
                self.is_out = is_out
                text = "the apiserver does not answer: waiting for it" if is_out else "the apiserver answers again"
                print(f"{self._now_s():7.3f} s  {text}", file=sys.stderr, flush=True)

    def follow(self, resource: Resource, informer: Informer) -> None:
        """Adds the present objects of an informer, and reports its later changes to the timeline."""

        def on_change(old: Object | None, new: Object | None) -> None:
            # Objects in lists have no kind.
            old, new = (None if obj is None else {**obj, "kind": resource.kind} for obj in (old, new))
            if self._is_begun:
                self._print(self._timeline.observe(old, new, self._now_s()))
            elif new is not None and resource is not EVENTS:
                self._timeline.add_present(new)

        informer.add_handler(on_change)

    async def run_command(self) -> int:
        """Runs the command with a kubeconfig that leads to the proxy, and returns its exit code."""
        arguments = self._arguments
        access = load_kubeconfig(arguments.kubeconfig or find_kubeconfig(), context=arguments.context)
        transport = transport_for(access)
        self._started_s, self._started_ns = asyncio.get_running_loop().time(), time.time_ns()
        self._is_begun = True
        proxy = TraceProxy(transport, self._parent, self._started_s, self._add_request)
        try:
            with TemporaryDirectory(prefix="kfs-trace-") as directory:
                certificate, files = _create_certificate(Path(directory), self._connection.now())
                server = await serve(proxy.handle, host="127.0.0.1", port=0, tls=files)
                config = Path(directory) / "config"
                content = proxy.build_kubeconfig(server.port, certificate, access.context, self._connection.namespace)
                config.write_bytes(orjson.dumps(content))
                try:
                    return await _run_program(arguments.words, config)
                finally:
                    await server.close(0.0)
        finally:
            await transport.close()

    async def wait(self) -> list[str]:
        """Returns when all objects have finished, or those that have not after the timeout."""
        if not self._timeline.steps:
            raise InspectionError(
                "the command has sent no request: it must use the kubeconfig in $KUBECONFIG, and not --kubeconfig"
            )
        end_s = self._now_s() + self._arguments.timeout
        while (unfinished := self._timeline.find_unfinished()) or self._now_s() < self._last_s + QUIET_S:
            if self._now_s() > end_s:
                return unfinished
            await asyncio.sleep(POLL_S)
        return []

    async def export(self) -> None:
        """Writes the spans to the file of --output, and sends them to the collector of --otlp."""
        arguments = self._arguments
        if not (arguments.output or arguments.otlp):
            return
        spans = list(
            build_spans(
                shlex.join(arguments.words),
                self._parent.trace,
                self._parent.span,
                self._started_ns,
                self._timeline.steps,
                lambda: secrets.token_hex(8),
            )
        )
        if arguments.output:
            _write_file(arguments.output, orjson.dumps(build_export(spans), option=orjson.OPT_INDENT_2))
        if arguments.otlp:
            exporter = SpanExporter(build_url(arguments.otlp))
            exporter.add(spans)
            if not await exporter.flush():
                raise InspectionError(f"{arguments.otlp} has not accepted the spans: check that the collector runs")

    def _add_request(self, step: Step, uid: str) -> None:
        steps = self._timeline.add_request(step, uid)
        self._print(steps if _is_shown(step) else steps[1:])

    def _print(self, steps: Sequence[Step]) -> None:
        for step in steps:
            self._last_s = max(self._last_s, step.end_s)
            print(format_step(step), file=sys.stderr, flush=True)

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time() - self._started_s


def _write_file(path: Path, content: bytes) -> None:
    """Raises InspectionError."""
    try:
        path.write_bytes(content)
    except OSError as error:
        raise InspectionError(f"--output={path}: {error.strerror}") from error


def _create_certificate(directory: Path, now: datetime) -> tuple[bytes, TlsFiles]:
    """Creates a certificate for 127.0.0.1. Returns it in PEM format, and its files."""
    key = pki.make_key()
    spec = pki.Spec("kfs-trace", ip_addresses=("127.0.0.1",), usages=("server",))
    certificate = pki.certificate_pem(pki.issue(spec, key, None, now))
    files = TlsFiles(str(directory / "tls.crt"), str(directory / "tls.key"))
    pki.write(Path(files.cert_file), certificate, pki.CERT_MODE)
    pki.write(Path(files.key_file), pki.key_pem(key), pki.KEY_MODE)
    return certificate, files


async def _run_program(words: Sequence[str], kubeconfig: Path) -> int:
    """Runs a program and returns its exit code, or 128 + N if the signal N has ended it. Ends the program if this task is
    canceled. Raises InspectionError.
    """
    # The terminal sends Ctrl-C to the program too. The program may need the cluster to end, as Helm does.
    on_interrupt = signal.signal(signal.SIGINT, lambda *_: None)
    on_terminate = signal.getsignal(signal.SIGTERM)
    loop, is_terminated = asyncio.get_running_loop(), asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, is_terminated.set)
    try:
        process = await asyncio.create_subprocess_exec(*words, env={**os.environ, "KUBECONFIG": str(kubeconfig)})
        ending = asyncio.create_task(_end_program(process, is_terminated))
        try:
            code = await process.wait()
        finally:
            ending.cancel()
            if process.returncode is None:
                process.terminate()
                await process.wait()
    except OSError as error:
        raise InspectionError(f"{words[0]}: {error.strerror}: check the name of the program") from error
    finally:
        loop.remove_signal_handler(signal.SIGTERM)
        signal.signal(signal.SIGTERM, on_terminate)
        signal.signal(signal.SIGINT, on_interrupt)
    return code if code >= 0 else 128 - code


async def _end_program(process: asyncio.subprocess.Process, is_terminated: asyncio.Event) -> None:
    """Passes SIGTERM on, also if it arrived before the program had started."""
    await is_terminated.wait()
    if process.returncode is None:
        process.terminate()


def _is_shown(step: Step) -> bool:
    """Returns whether a request is for objects. kubectl also reads the list of resources and their schemas each time."""
    return bool(re.match(r"\w+ /(api/[^/]+|apis/[^/]+/[^/]+)/", step.text))


def format_step(step: Step) -> str:
    """Returns the line of a step: the time since the start, the duration, the component, and what it has done."""
    line = f"{step.end_s:7.3f} s {step.duration_s * 1e3:8.1f} ms  {step.component:24} {step.text}"
    if not step.details:
        return line
    durations: dict[str, float] = {}
    for detail in step.details:
        durations[detail.name] = durations.get(detail.name, 0.0) + detail.duration_s
    return f"{line} ({', '.join(f'{name} {duration_s * 1e3:.1f} ms' for name, duration_s in durations.items())})"
