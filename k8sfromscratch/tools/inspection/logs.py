"""`kfs logs`: prints the logs of many pods and nodes at once, in the order of their times.

    selection ─► sources ─► merge by time ─► --grep ─► standard output
                    │
                    └─ with --follow: each source continues after its last line; new pods are added

Errors of single logs are printed to the standard error. The command then continues with the others.
"""

import argparse
import asyncio
import heapq
import os
import sys
import zlib
from collections.abc import AsyncIterator, Iterator, Sequence
from datetime import UTC, datetime, timedelta

from k8sfromscratch import command_options
from k8sfromscratch.api.errors import ApiError, Forbidden, NotFound
from k8sfromscratch.api.objects import Object, labels_of, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.regexes import BadPattern, compile_pattern
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.api.selectors.labels import Selector, normalize, parse_object
from k8sfromscratch.api.times import format_time, parse_duration_s, parse_time
from k8sfromscratch.client import Informer
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.components.log_collector.decisions.log_lines import NS, Line
from k8sfromscratch.tools.explain.types import add_namespace
from k8sfromscratch.tools.inspection.connection import Connection, with_connection
from k8sfromscratch.tools.inspection.errors import InspectionError, describe_error
from k8sfromscratch.tools.inspection.log_sources import ContainerLog, Extent, JournalLog, LogSource, report

SOURCES_MAX = 200
"""Each source needs a connection. The client has 256."""
TAIL_LINES = 100
"""Lines of each log without --since, --tail and --grep."""
ALL_LINES = -1
"""Value of --tail, as for `kubectl logs`."""
RUNTIME_UNITS = {"docker": ("cri-dockerd", "docker"), "native": ()}
"""Services of the runtimes other than containerd, by the name in a node's `containerRuntimeVersion`."""
COLORS = (36, 33, 32, 35, 34, 96, 93, 92, 95, 94)
"""ANSI colors of the sources. Red is left out, because it means an error."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "targets",
        nargs="*",
        metavar="POD|TYPE/NAME",
        help="a pod, or a workload or Service with its pods (default: all pods of the namespace)",
    )
    parser.add_argument("-l", "--selector", default="", help="labels of the pods, such as app=web")
    parser.add_argument("-A", "--all-namespaces", action="store_true", help="select pods of all namespaces")
    parser.add_argument("-c", "--container", help="name of the containers (default: all)")
    parser.add_argument(
        "--node",
        action="append",
        default=[],
        metavar="NAME",
        help="print journals of this node, or of all nodes with `all`; can be repeated",
    )
    parser.add_argument(
        "--unit",
        action="append",
        help="service whose journal is printed; can be repeated (default: the kubelet and the runtime)",
    )
    parser.add_argument(
        "-f", "--follow", action="store_true", help="print new lines too, also of new pods, until Ctrl-C"
    )
    parser.add_argument("--since", default="", help="print lines after this time: 5m, or 2026-01-31T12:00:00Z")
    parser.add_argument(
        "--tail",
        type=command_options.parse_limit,
        help="last lines of each log, or -1 for all (default: 100, or all with --since or --grep)",
    )
    parser.add_argument(
        "--grep", default="", metavar="REGEX", help="print only matching lines; exit code 1 if there is no such line"
    )
    parser.add_argument("--timestamps", action="store_true", help="print the time of each line")
    command_options.add_namespace(parser)


@with_connection
async def run(connection: Connection, arguments: argparse.Namespace) -> int:
    """Returns 0, or 1 if a log cannot be read or no line matches --grep."""
    selection = await _Selection.read(connection, arguments)
    printer = _Printer(arguments.grep, has_times=arguments.timestamps)
    sources = [*await selection.list_containers(), *await selection.list_journals()]
    for problem in selection.problems:
        report(problem)
    if not sources and not arguments.follow:
        if selection.problems:
            return 1
        raise InspectionError("no pod matches: check the namespace and the labels")
    if len(sources) > SOURCES_MAX:
        raise InspectionError(f"{len(sources)} logs match, and {SOURCES_MAX} can be read at once: select fewer pods")
    failures = [*selection.problems]
    extent = _read_extent(arguments, connection.now())
    try:
        async for source, line in merge_lines(sources, extent, failures):
            printer.print(source, line)
        printer.flush()
        failures += _report_missing_units(sources)
        if arguments.follow:
            await _follow(selection, [source for source in sources if source.name not in failures], printer)
    except* BrokenPipeError:
        # The reader, such as `head`, has enough lines. Python must not write to the pipe at its end.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return 1 if failures or (arguments.grep and not printer.has_printed) else 0


def _report_missing_units(sources: Sequence[LogSource]) -> list[str]:
    """Reports and returns the services that run on none of the nodes."""
    journals = [source for source in sources if isinstance(source, JournalLog) and source.is_optional]
    missing = {journal.unit for journal in journals} - {journal.unit for journal in journals if not journal.is_missing}
    for unit in sorted(missing):
        report(f"no node has a journal of {unit}")
    return sorted(missing)


def _read_extent(arguments: argparse.Namespace, now: datetime) -> Extent:
    tail = arguments.tail
    if tail is None and not arguments.since and not arguments.grep:
        tail = TAIL_LINES
    elif tail == ALL_LINES:
        tail = None
    return Extent(format_time(parse_since(arguments.since, now)) if arguments.since else "", tail)


def parse_since(text: str, now: datetime) -> datetime:
    """Parses a duration before `now`, or a time. Raises InspectionError."""
    try:
        return now - timedelta(seconds=parse_duration_s(text))
    except ValueError:
        pass
    try:
        moment = parse_time(text)
    except ValueError as error:
        raise InspectionError(
            f"--since {text!r} is no time: write a duration such as 5m, or a time such as 2026-01-31T12:00:00Z"
        ) from error
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


class _Selection:
    """The pods and nodes that the arguments select."""

    def __init__(self, connection: Connection, arguments: argparse.Namespace, selectors: Sequence[Selector]) -> None:
        self.client, self._arguments, self._selectors = connection.client, arguments, selectors
        self.namespace = None if arguments.all_namespaces else connection.namespace
        self._names = {target.removeprefix("pod/") for target in arguments.targets if _is_pod(target)}
        has_pod_options = arguments.targets or arguments.selector or arguments.all_namespaces or arguments.container
        self.has_pods = bool(has_pod_options) or not arguments.node
        self.problems: list[str] = []
        """Sentences about wrong names and containers that have not started, for the pods that were listed last."""

    @classmethod
    async def read(cls, connection: Connection, arguments: argparse.Namespace) -> "_Selection":
        """Reads the selectors of workloads and Services. Raises InspectionError or ApiError."""
        selectors = []
        for target in arguments.targets:
            if not _is_pod(target):
                resource, name, namespace = await connection.resolve(target)
                stated = spec_of(await connection.client.get(resource, name, namespace)).get("selector")
                selector = parse_object(normalize(stated)) if stated else None
                if selector is None:
                    raise InspectionError(f"{target} selects no pods: name a pod, a workload or a Service")
                selectors.append(selector)
        return cls(connection, arguments, selectors)

    def matches(self, pod: Object) -> bool:
        labels = labels_of(pod)
        if not self._names and not self._selectors:
            return True
        return pod["metadata"]["name"] in self._names or any(selector.matches(labels) for selector in self._selectors)

    def containers_of(self, pod: Object) -> Iterator[ContainerLog]:
        """Yields the containers that have started."""
        namespace, pod_name = pod["metadata"]["namespace"], pod["metadata"]["name"]
        prefix = f"{namespace}/{pod_name}" if self.namespace is None else pod_name
        for container in spec.all_containers(pod) if self.matches(pod) else ():
            name, status = container["name"], find_container_status(pod, container["name"])
            has_started = {"running", "terminated"} & set(status.get("state") or {}) or status.get("restartCount")
            if has_started and self._arguments.container in (None, name):
                restarts = status.get("restartCount", 0)
                uid = pod["metadata"]["uid"]
                yield ContainerLog(self.client, namespace, pod_name, uid, name, f"{prefix}/{name}", restarts)

    async def list_containers(self) -> list[LogSource]:
        if not self.has_pods:
            return []
        listed = await self.client.list(PODS, self.namespace, label_selector=self._arguments.selector)
        pods = [pod for pod in listed["items"] if self.matches(pod)]
        sources: list[LogSource] = [source for pod in pods for source in self.containers_of(pod)]
        self.problems = list(self._find_problems(pods, has_sources=bool(sources)))
        return sources

    def _find_problems(self, pods: Sequence[Object], *, has_sources: bool) -> Iterator[str]:
        """Yields why logs are missing that the user has named. Without it, a wrong name looks like an empty log."""
        place = f"in the namespace {self.namespace}" if self.namespace else "in any namespace"
        for name in sorted(self._names - {pod["metadata"]["name"] for pod in pods}):
            yield f'there is no pod "{name}" {place}; name other objects with their type, such as deployment/{name}'
        wanted, present = self._arguments.container, {c["name"] for pod in pods for c in spec.all_containers(pod)}
        if pods and wanted is not None and wanted not in present:
            yield f'no container has the name "{wanted}"; the pods have {", ".join(sorted(present))}'
        elif pods and not has_sources:
            metadata = pods[0]["metadata"]
            remedy = add_namespace(f"`kfs why pod/{metadata['name']}` explains the reason", metadata["namespace"])
            yield f"no container has started yet: {remedy}"

    async def list_journals(self) -> list[LogSource]:
        """Returns the journals of the nodes in --node. The name `all` stands for all nodes."""
        names = [name for text in self._arguments.node for name in text.split(",")]
        is_all = "all" in names
        if is_all:
            nodes = {node["metadata"]["name"]: node for node in (await self.client.list(NODES))["items"]}
        else:
            nodes = {name: await self._read_node(name) for name in names}
        runtimes = {name: _get_runtime(node) for name, node in nodes.items()}
        if "simulated" in runtimes.values():
            self.problems.append("simulated nodes have no journals: omit --node to read the logs of their pods")
        units = [unit for text in self._arguments.unit or () for unit in text.split(",")]
        return [
            JournalLog(self.client, name, unit, f"{name}/{unit}", is_all)
            for name, runtime in runtimes.items()
            if runtime != "simulated"
            for unit in units or ("kubelet", *RUNTIME_UNITS.get(runtime, ("containerd",)))
        ]

    async def _read_node(self, name: str) -> Object:
        try:
            return await self.client.get(NODES, name)
        except (Forbidden, NotFound):
            return {}  # the request for a journal needs only nodes/proxy, and reports a wrong name

    def watch_pods(self) -> Informer:
        return Informer(self.client, PODS, Env(), namespace=self.namespace, label_selector=self._arguments.selector)


def _get_runtime(node: Object) -> str:
    return str(status_of(node).get("nodeInfo", {}).get("containerRuntimeVersion", "")).partition(":")[0]


def _is_pod(target: str) -> bool:
    return "/" not in target or target.startswith("pod/")


async def merge_lines(
    sources: Sequence[LogSource], extent: Extent, failures: list[str]
) -> AsyncIterator[tuple[LogSource, Line]]:
    """Yields the present lines of all sources in the order of their times. Holds only one line of each in memory.

    Reports errors, and adds the names of these sources to `failures`.
    """

    async def read_next(position: int) -> None:
        try:
            line = await anext(streams[position], None)
        except (ApiError, TransportError, InspectionError) as error:
            failures.append(sources[position].name)
            report(f"{sources[position].name}: {describe_error(error)}")
            return
        if line is not None:
            heapq.heappush(heads, (line.time_ns, position, line))

    heads: list[tuple[int, int, Line]] = []
    streams = [source.read(extent) for source in sources]
    await asyncio.gather(*(read_next(position) for position in range(len(sources))))
    while heads:
        _, position, line = heapq.heappop(heads)
        yield sources[position], line
        await read_next(position)


async def _follow(selection: _Selection, sources: Sequence[LogSource], printer: "_Printer") -> None:
    """Prints new lines until all sources are gone. New pods are added, so that it does not end if pods are selected."""
    async with asyncio.TaskGroup() as tasks:
        followed: set[str] = set()

        async def print_all(source: LogSource) -> None:
            async for line in source.follow():
                printer.print(source, line)
                printer.flush()

        def add(source: LogSource) -> None:
            if source.name not in followed:
                followed.add(source.name)
                tasks.create_task(print_all(source))

        def on_pod(old: Object | None, new: Object | None) -> None:
            if new is None and old is not None:
                followed.difference_update([source.name for source in selection.containers_of(old)])
            for source in selection.containers_of(new) if new is not None else ():
                source.restarts = 0  # the first lines are in the log of a previous run if it has been restarted
                add(source)

        for source in sources:
            add(source)
        if selection.has_pods:
            pods = selection.watch_pods()
            pods.add_handler(on_pod)
            tasks.create_task(pods.run())


class _Printer:
    """Prints the lines that match, with their source. The sources have colors on a terminal, unless NO_COLOR is set."""

    def __init__(self, pattern: str, *, has_times: bool) -> None:
        try:
            self._pattern = compile_pattern(pattern) if pattern else None
        except BadPattern as error:
            raise InspectionError(f"--grep {pattern!r}: {error}") from error
        self._has_times = has_times
        self._has_colors = sys.stdout.isatty() and not os.environ.get("NO_COLOR")
        self.has_printed = False

    def print(self, source: LogSource, line: Line) -> None:
        if self._pattern is not None and self._pattern.search(line.text) is None:
            return
        self.has_printed = True
        name = source.name
        if self._has_colors:
            name = f"\x1b[{COLORS[zlib.crc32(name.encode()) % len(COLORS)]}m{name}\x1b[0m"
        time = f"{format_line_time(line.time_ns)} " if self._has_times else ""
        print(f"{time}{name}  {line.text}")

    def flush(self) -> None:
        sys.stdout.flush()


def format_line_time(time_ns: int) -> str:
    """Returns the time in UTC with milliseconds."""
    second = datetime.fromtimestamp(time_ns // NS, UTC).strftime("%Y-%m-%dT%H:%M:%S")
    return f"{second}.{time_ns % NS // 1_000_000:03}Z"
