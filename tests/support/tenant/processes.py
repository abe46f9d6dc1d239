"""Runs each component of a cluster in its own process, sends requests, and measures the work that each one causes.

A request's work ends when the cluster has settled. That does not depend on elapsed time:

    the apiserver runs no request ─► no other process has work ─► the apiserver has received no request meanwhile

Work that a timer starts later, such as a retry, counts for a later request.
"""

import http.client
import io
import multiprocessing
import socket
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.registry import LEASES, NODES
from k8sfromscratch.embedded.keys import Keys, kubeconfig_text
from tests.support.programs.installed import install_master
from tests.support.programs.ports import free_port
from tests.support.tenant.cases import Answer
from tests.support.tenant.components import HOST, USERS, Process, run_component
from tests.support.tenant.meter import Reading

LOG_WAIT_S = 10
"""How long a process that ends may need to log the reason."""
ROUNDS_MAX = 20_000
"""A cluster that needs more rounds to settle has a controller that never stops."""
WEIGHED_BYTES_MIN = 200_000
"""What a smaller request keeps is hidden by the growth of caches, and reading the heap takes time."""


class ClusterFailed(Exception):
    """A process has ended, or the cluster does not settle."""


class Work(NamedTuple):
    """What one request has caused in one process. `Reading` describes the fields."""

    processor_s: float
    turn_s: float
    place: str
    error: str
    kept_bytes: int
    """By how much the heap has grown. It is 0 for requests below WEIGHED_BYTES_MIN."""


class Cluster:
    def __init__(self, folder: Path, stack: ExitStack, timeout_factor: float) -> None:
        """`folder` receives the keys and logs. `stack` ends the processes. `Process` describes `timeout_factor`."""
        self._folder, self._stack, self._ports = folder, stack, (free_port(), free_port())
        self._timeout_factor = timeout_factor
        self._processes: dict[str, BaseProcess] = {}
        self._meters: dict[str, tuple[socket.socket, io.BufferedReader]] = {}
        self.watches = stack.enter_context(ExitStack())
        """The open watches. The caller closes them."""
        self.components: list[str] = []
        """The names of the measured processes. The apiserver is the first."""
        self.work: list[dict[str, Work]] = []
        """The work by component, for each request of the tenant. The caller clears it."""
        install_master(folder / "master")
        keys = Keys.ensure(folder, HOST, durable=False)
        for token in USERS:
            (folder / token).write_text(kubeconfig_text(f"http://{HOST}:{self._ports[0]}", keys.ca, token, token))

    def start(self, name: str, *, is_measured: bool = True) -> None:
        """Forks a process. It needs no time for imports."""
        ours, theirs = socket.socketpair()
        pids = {other: process.pid for other, process in self._processes.items() if process.pid is not None}

        def run() -> None:
            ours.close()
            run_component(name, Process(self._folder, *self._ports, self._timeout_factor, pids), theirs)

        process = self._processes[name] = multiprocessing.get_context("fork").Process(target=run, name=name)
        with theirs:
            process.start()
        self._stack.callback(process.join)
        self._stack.callback(process.kill)
        self._meters[name] = self._stack.enter_context(ours), self._stack.enter_context(ours.makefile("rb"))
        self.components += (name,) if is_measured else ()

    def ask(self, command: str, names: Iterable[str]) -> dict[str, Any]:
        """Returns the answers of the processes' meters. Raises ClusterFailed."""
        answers = {}
        for name in names:
            (connection, lines), line = self._meters[name], b""
            with suppress(ConnectionError):
                connection.sendall(f"{command}\n".encode())
                line = lines.readline()
            if not line:
                self._processes[name].join(LOG_WAIT_S)
                raise ClusterFailed(f"{name} has ended:\n{(self._folder / f'{name}.log').read_text()[-3000:]}")
            answers[name] = orjson.loads(line)
        return answers

    def settle(self) -> dict[str, Reading]:
        """Waits until no component has work. Returns their readings since the previous call. Raises ClusterFailed."""
        readings: dict[str, Reading] = {}

        def read(names: Iterable[str]) -> int:
            for name, answer in self.ask("settle", names).items():
                new = Reading(*answer)
                old = readings.get(name, new)
                turn_s, place = max((old.turn_s, old.place), (new.turn_s, new.place))
                readings[name] = new._replace(turn_s=turn_s, place=place, error=old.error or new.error)
            return readings["apiserver"].requests

        requests, quiet_rounds = read(["apiserver"]), 0
        for _ in range(ROUNDS_MAX):
            before, requests = requests, read(self.components[::-1])
            # The second round waits for the work with the answers and events that the first one has completed.
            quiet_rounds = quiet_rounds + 1 if requests == before else 0
            if quiet_rounds == 2:
                return readings
        raise ClusterFailed("the components do not stop sending requests")

    def send(
        self, method: str, target: str, headers: Mapping[str, str], body: bytes = b"", *, is_admin: bool = False
    ) -> Answer:
        """Implements `cases.Send`. Appends the costs to `work`."""
        if is_admin:
            return self._request(method, target, {**headers, "authorization": "Bearer admin"}, body)
        weighed = self.components if len(body) >= WEIGHED_BYTES_MIN else ()
        heaps, before = self.ask("weigh", weighed), self.settle()
        answer = self._request(method, target, {**headers, "authorization": "Bearer tenant"}, body)
        readings = self.settle()
        kept = {name: heap - heaps[name] for name, heap in self.ask("heap", weighed).items()}
        self.work.append(
            {
                name: Work(processor_s - before[name].processor_s, turn_s, place, error, kept.get(name, 0))
                for name, (processor_s, turn_s, place, error, _) in readings.items()
            }
        )
        return answer

    def read_leases(self) -> dict[str, object]:
        """Returns values that change if a leader or a node loses its lease, by the name of the lease or node."""
        leases, nodes = (
            orjson.loads(self.send("GET", path, {}, is_admin=True).body)["items"]
            for path in (LEASES.path("kube-system"), NODES.path())
        )
        return {
            **{each["metadata"]["name"]: each["spec"].get("acquireTime") for each in leases},
            **{each["metadata"]["name"]: (condition_of(each, "Ready") or {})["lastTransitionTime"] for each in nodes},
        }

    def _request(self, method: str, target: str, headers: Mapping[str, str], body: bytes) -> Answer:
        """Adds a watch to `watches`, and reads none of its events. Closes a log or an upgraded connection at once."""
        with ExitStack() as stack:
            connection = stack.enter_context(closing(http.client.HTTPConnection(HOST, self._ports[0], timeout=3600)))
            connection.request(method, target, body, dict(headers))
            response = stack.enter_context(connection.getresponse())
            is_endless = response.status < 300 and ("watch=" in target or "follow=" in target)
            if is_endless and "watch=" in target:
                self.watches.enter_context(stack.pop_all())
            return Answer(response.status, b"" if is_endless else response.read())


@contextmanager
def run_cluster(folder: Path, timeout_factor: float) -> Iterator[Cluster]:
    """Yields a cluster in which only the apiserver runs. Ends all processes afterwards."""
    with ExitStack() as stack:
        cluster = Cluster(folder, stack, timeout_factor)
        cluster.start("apiserver")
        cluster.settle()
        yield cluster
