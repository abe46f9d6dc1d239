"""The output of a hostile tenant's containers, on its way to `kubectl logs`, the log collector and the pod's status."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import orjson
from prometheus_client import CollectorRegistry

from k8sfromscratch.components.cri_dockerd.container_logs import ContainerLogs
from k8sfromscratch.components.kubelet.decisions.logs import LogOptions
from k8sfromscratch.components.kubelet.log_files import read_log
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.pods.pod_observer import _read_log_end
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes
from k8sfromscratch.components.kubelet.volumes.writable_files import TERMINATION_MESSAGE_BYTES_MAX
from k8sfromscratch.components.log_collector.app import BATCH_MAX
from k8sfromscratch.components.log_collector.decisions.formats import build_loki, build_otlp
from k8sfromscratch.components.log_collector.decisions.records import ContainerLines
from k8sfromscratch.components.log_collector.files import LogFiles, find_container_logs
from k8sfromscratch.components.log_collector.pod_metadata import PodMetadata
from k8sfromscratch.components.log_collector.positions import Positions
from k8sfromscratch.native_runtime.frames import STDERR, STDOUT
from k8sfromscratch.native_runtime.log_file import LINE_BYTES_MAX, LogFile
from tests.support.hostile_node.cases import Case, Work, repeat

_PIPE_BYTES = 64 * 1024
_OUTPUTS: dict[str, Callable[[int], bytes]] = {
    "one line": lambda n: b"a" * n,
    "empty lines": lambda n: b"\n" * (n // 40),  # a record has about 40 bytes
    "short lines": lambda n: repeat(b"a\n", n // 20),
    "no UTF-8": lambda n: repeat(b"\xff\0\r" * 30 + b"\n", n),
    "forged records": lambda n: repeat(b"\r9999-99-99T00:00:00Z stdout P a\n", n),
    "nested JSON": lambda n: b'{"a":' + b"[" * n + b"\n",
    "odd JSON": lambda n: repeat(b'{"level":[],"msg":"\\ud800","time":1e999,"trace_id":{}}\n', n),
}
_OPTIONS = {
    "all": LogOptions(),
    "since": LogOptions(since=datetime(9000, 1, 1, tzinfo=UTC)),
    "timestamps": LogOptions(timestamps=True, stream="stdout"),
    "short tail": LogOptions(tail_lines=1),
    "long tail": LogOptions(tail_lines=2**62),
}


def _write_log(output: bytes, root: Path) -> Path:
    path = root / "logs/namespace_pod_uid/app/0.log"
    file = LogFile(path)
    for number, start in enumerate(range(0, len(output), _PIPE_BYTES)):
        file.write(STDERR if number % 8 == 7 else STDOUT, output[start : start + _PIPE_BYTES])
    file.finish()
    return path


@asynccontextmanager
async def _prepare_writer(shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    output = _OUTPUTS[shape](size_bytes)

    async def work() -> None:
        _write_log(output, root)

    yield work


@asynccontextmanager
async def _prepare_reader(options: LogOptions, shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    path = _write_log(_OUTPUTS[shape](size_bytes), root)

    async def work() -> None:
        async for _ in read_log(path, options, lambda: False):
            pass

    yield work


@asynccontextmanager
async def _prepare_docker(shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    """The container has ended, and cri-dockerd copies the rest of its log."""
    lines = _OUTPUTS[shape](size_bytes).decode(errors="replace").splitlines(keepends=True)
    parts = [line[start : start + LINE_BYTES_MAX] for line in lines for start in range(0, len(line), LINE_BYTES_MAX)]
    records = ({"log": part, "stream": "stdout", "time": "2026-01-02T03:04:05Z"} for part in parts)
    (root / "docker.log").write_bytes(b"".join(orjson.dumps(record) + b"\n" for record in records))
    logs = ContainerLogs()
    logs.follow("1", str(root / "docker.log"), str(root / "0.log"))
    yield partial(logs.finish, "1")


@asynccontextmanager
async def _prepare_collector(shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    path = _write_log(_OUTPUTS[shape](size_bytes), root)
    find = partial(find_container_logs, PodMetadata(None, "node"))
    files = LogFiles(root / "logs", find, ContainerLines, Positions(root / "positions"))
    files.scan()
    path.unlink()  # the collector closes a deleted file at its end

    async def work() -> None:
        while files._tails:
            records = files.read(BATCH_MAX)
            for build in (build_loki, build_otlp):
                await asyncio.sleep(0)
                orjson.dumps(build(records))
            files.commit()

    yield work


@asynccontextmanager
async def _prepare_termination(shape: str, size_bytes: int, root: Path) -> AsyncIterator[Work]:
    output, unused = _OUTPUTS[shape](size_bytes), list[Any]((None, None))
    volumes, log = Volumes(root, unused[0], unused[1], Measurements(CollectorRegistry())), _write_log(output, root)
    (root / "pods/uid/containers/app").mkdir(parents=True)
    (root / "pods/uid/containers/app/0").write_bytes(output)

    async def work() -> None:
        for message in (volumes.termination_message("uid", "app", 0), _read_log_end(log)):
            assert len(orjson.loads(orjson.dumps(message))) <= TERMINATION_MESSAGE_BYTES_MAX
        volumes.limit_files()

    yield work


def generate_cases() -> Iterator[Case]:
    for shape in _OUTPUTS:
        yield Case(f"log writer: output ({shape})", partial(_prepare_writer, shape), is_alone=True)
        for name, options in _OPTIONS.items():
            yield Case(f"logs {name}: output ({shape})", partial(_prepare_reader, options, shape))
        yield Case(f"docker: output ({shape})", partial(_prepare_docker, shape))
        yield Case(f"collector: output ({shape})", partial(_prepare_collector, shape))
        yield Case(f"termination: output ({shape})", partial(_prepare_termination, shape))
