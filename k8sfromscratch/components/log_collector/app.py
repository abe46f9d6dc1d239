"""log-collector: reads batches from all logs of the node, and sends them to the store."""

import asyncio
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import Informers, KubeconfigError, client_from_kubeconfig
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.health import health_handler, task_check
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.log_collector.decisions.records import ContainerLines, LogEntry
from k8sfromscratch.components.log_collector.files import (
    LogFiles,
    PlainLines,
    find_container_logs,
    find_pod_files,
)
from k8sfromscratch.components.log_collector.journal import Journal
from k8sfromscratch.components.log_collector.pod_metadata import PodMetadata
from k8sfromscratch.components.log_collector.positions import Positions
from k8sfromscratch.components.log_collector.store import Store

if TYPE_CHECKING:
    from k8sfromscratch.components.log_collector.config import LogCollectorFlags

BATCH_MAX = 2000
"""About the number of records between two saved positions. `Store` divides them into requests."""
IDLE_S = 0.5
SCAN_S = 1.0


class Source(Protocol):
    def read(self, count_max: int) -> list[LogEntry]: ...

    def commit(self) -> None: ...


def _build_url(flags: "LogCollectorFlags") -> str:
    if not flags.credentials_file:
        return flags.endpoint
    try:
        credentials = Path(flags.credentials_file).read_text().strip()
    except OSError as error:
        raise StartError(f"--credentials-file: {error}") from error
    return flags.endpoint.replace("://", f"://{credentials}@", 1)


async def run(flags: "LogCollectorFlags", env: Env) -> None:
    """Runs the process until canceled. Raises StartError."""
    registry = CollectorRegistry()
    store = Store(_build_url(flags), registry, is_otlp=flags.is_otlp)
    client, informers = None, None
    if flags.kubeconfig:
        try:
            client = client_from_kubeconfig(flags.kubeconfig, user_agent="log-collector")
        except (KubeconfigError, TlsError) as error:
            raise StartError(str(error)) from error
        informers = Informers(client, env)
    positions = Positions(Path(flags.state_file))
    pods = PodMetadata(informers, flags.node_name)
    pod_logs = Path(flags.pod_logs_directory)
    files = [
        LogFiles(pod_logs, partial(find_container_logs, pods), ContainerLines, positions),
        LogFiles(
            Path(flags.pods_directory),
            partial(find_pod_files, pods, pod_logs),
            partial(PlainLines, env.clock),
            positions,
        ),
    ]
    journal = Journal(positions, flags.node_name) if flags.journal else None
    host, _, port = flags.metrics_bind_address.rpartition(":")
    server = await serve(
        health_handler(registry, {"store": lambda: store.problem or None, **task_check(env)}), host=host, port=int(port)
    )
    try:
        async with asyncio.TaskGroup() as tasks:
            if informers is not None:
                tasks.create_task(informers.run(), name="informers")
            if journal is not None:
                tasks.create_task(journal.run(), name="journal")
            tasks.create_task(_deliver(files, journal, positions, store), name="delivery")
    finally:
        await server.close(1.0)
        if client is not None:
            await client.close()


async def _deliver(files: list[LogFiles], journal: Journal | None, positions: Positions, store: Store) -> None:
    """Sends batch after batch. The positions are saved after the store has accepted a batch."""
    loop = asyncio.get_running_loop()
    sources: list[Source] = [*files, *([journal] if journal is not None else [])]
    scanned_s = float("-inf")
    while True:
        if loop.time() - scanned_s >= SCAN_S:
            for group in files:
                group.scan()
            scanned_s = loop.time()
        records: list[LogEntry] = []
        for source in sources:
            records += source.read(BATCH_MAX - len(records))
        if records:
            await store.send(records)
        for source in sources:
            source.commit()
        positions.save()
        if len(records) < BATCH_MAX:
            await asyncio.sleep(IDLE_S)
        else:  # a source that fills each batch must not keep the others waiting
            sources.append(sources.pop(0))
