"""Reads the usage of all nodes from their kubelets, as long as clients ask for it.

    first request ─► reading 1 ─► 2 s ─► reading 2 ─► answer
    later requests                a reading every 15 s ─► answers from memory
    no request for 5 minutes      no more readings

A cluster without autoscalers therefore has no cost. Only the last two readings are in memory.
"""

import asyncio
import logging
import ssl
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path

import aiohttp
from yarl import URL

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.core.telemetry.metrics.usage import ClusterUsage, NodeReading, Usage, compute_usages, read_answer
from k8sfromscratch.core.view import View

log = logging.getLogger(__name__)

FIRST_WINDOW_S = 2.0
PERIOD_S = 15.0
"""The interval of upstream's metrics server in its published manifest."""
IDLE_S = 300.0
FIRST_ANSWER_MAX_S = 20.0
"""How long the first request waits for both readings. After that, the answer contains what is known."""
REQUEST_TIMEOUT_S = 10.0
ANSWER_BYTES_MAX = 8 * 1024 * 1024
"""A full node sends about 100 KiB."""
CHUNK_BYTES = 64 * 1024


class NodeUsage:
    def __init__(
        self,
        kubelets: Kubelets,
        view: View,
        env: Env,
        start: Callable[[Callable[[], Awaitable[None]]], object],
        token_file: Path | None = None,
    ) -> None:
        """`start` runs a function in the background for as long as the server runs. `token_file` contains a bearer token
        for the kubelets, if `kubelets` has no client certificate.
        """
        self._token_file = token_file
        self._kubelets, self._view, self._env, self._start = kubelets, view, env, start
        self._readings: dict[str, NodeReading] = {}
        self._usage = ClusterUsage({}, {})
        self._asked_at_s = 0.0
        self._is_started = False
        self._asked, self._known = asyncio.Event(), asyncio.Event()

    async def read(self) -> ClusterUsage:
        """Returns the present usage. Nodes that do not answer are missing."""
        self._asked_at_s = self._env.clock.monotonic()
        self._asked.set()
        if not self._is_started:
            self._is_started = True
            self._start(self._run)
        try:
            async with asyncio.timeout(FIRST_ANSWER_MAX_S):
                await self._known.wait()
        except TimeoutError:
            log.warning("the kubelets have not reported their usage in %s s", FIRST_ANSWER_MAX_S)
        return self._usage

    async def _run(self) -> None:
        while True:
            await self._asked.wait()
            async with aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=0, keepalive_timeout=2 * PERIOD_S),
                timeout=aiohttp.ClientTimeout(total=None),
            ) as session:
                await self._read_nodes(session)
                await self._env.sleep(FIRST_WINDOW_S)
                while self._env.clock.monotonic() - self._asked_at_s < IDLE_S:
                    await self._read_nodes(session)
                    self._known.set()
                    await self._env.sleep(PERIOD_S)
            self._asked.clear()
            self._known.clear()
            self._readings, self._usage = {}, ClusterUsage({}, {})

    async def _read_nodes(self, session: aiohttp.ClientSession) -> None:
        names = [node["metadata"]["name"] for node in self._view.list(NODES) if is_condition_true(node, "Ready")]
        found = await asyncio.gather(*(self._read_node(session, name) for name in names))
        readings = {name: reading for name, reading in zip(names, found, strict=True) if reading is not None}
        nodes: dict[str, Usage] = {}
        pods: dict[tuple[str, str], Mapping[str, Usage]] = {}
        for name, reading in readings.items():
            usage, of_pods = compute_usages(self._readings.get(name), reading)
            if usage is not None:
                nodes[name] = usage
            pods.update({key: found for key, found in of_pods.items() if self._is_bound(*key, name)})
        self._readings, self._usage = readings, ClusterUsage(nodes, pods)

    def _is_bound(self, namespace: str, pod: str, node: str) -> bool:
        """A kubelet can report any pod. With those of other nodes, it would control their autoscalers."""
        return spec_of(self._view.get(PODS, pod, namespace) or {}).get("nodeName") == node

    async def _read_node(self, session: aiohttp.ClientSession, name: str) -> NodeReading | None:
        """Returns None if the kubelet does not answer."""
        try:
            endpoint = self._kubelets.endpoint(name, self._view)
            headers = {"Authorization": f"Bearer {self._token_file.read_text().strip()}"} if self._token_file else {}

            async def get(context: ssl.SSLContext | None) -> aiohttp.ClientResponse:
                return await session.get(
                    URL(f"{endpoint.url}/metrics/resource"),
                    headers=headers,
                    ssl=context or False,
                    server_hostname=endpoint.server_name or None,
                    allow_redirects=False,
                )

            async with asyncio.timeout(REQUEST_TIMEOUT_S), await endpoint.connect(get) as answer:
                text = await _read_text(answer)
            if answer.status != 200:
                raise ValueError(f"{answer.status} {text[:200]}")
            return read_answer(text, self._env.clock.now())
        except (ApiError, aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
            log.warning("the usage of node %s is unknown: %s", name, error or type(error).__name__)
            return None


async def _read_text(answer: aiohttp.ClientResponse) -> str:
    """Reads the whole body. Raises ValueError if it is too large."""
    body = bytearray()
    async for chunk in answer.content.iter_chunked(CHUNK_BYTES):
        body += chunk
        if len(body) > ANSWER_BYTES_MAX:
            raise ValueError(f"the answer is larger than {ANSWER_BYTES_MAX} bytes")
    return body.decode()
