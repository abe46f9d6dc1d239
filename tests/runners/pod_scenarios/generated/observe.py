"""Runs one generated pod, and returns what its container and the servers of its probes have seen."""

import asyncio
import re
import ssl
from contextlib import ExitStack, suppress
from functools import partial
from itertools import takewhile
from pathlib import Path

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from tests.runners.pod_scenarios.generated.handlers import ANSWERS, OK
from tests.runners.pod_scenarios.generated.pods import FILES, PROBES, Case
from tests.runners.pod_scenarios.node import Node, until

TIMEOUT_S = 90.0
REDIRECT_DELAY_S, EVENT_DELAY_S = 2.0, 10.0
TIMED_OUT = "the pod has timed out"
_TLS_HANDSHAKE = b"\x16"


class Observer:
    """Observes one pod."""

    def __init__(self, node: Node, case: Case, tls: ssl.SSLContext) -> None:
        self._node, self._case, self._tls = node, case, tls
        self._name = case.pod["metadata"]["name"]
        self._files = Path(FILES, self._name)
        self._requests: dict[str, list[bytes]] = {name: [] for name in case.handlers}
        self._events = node.events.setdefault(self._name, [])
        self._notes: list[str] = []

    async def run(self) -> None:
        """Creates the pod, waits for its probes, and deletes it."""
        self._files.mkdir(parents=True)
        self._files.chmod(0o777)
        with ExitStack() as stack:
            for name, handler in self._case.handlers.items():
                tls = self._tls if handler.has_tls else None
                server = await asyncio.start_server(partial(self._answer, name), "127.0.0.1", handler.port, ssl=tls)
                stack.callback(server.close)
            await self._node.client.create(PODS, self._case.pod)
            try:
                await until(lambda: self._find_failure() or self._is_probed(), TIMEOUT_S)
            except TimeoutError:
                self._notes.append(TIMED_OUT)
            await asyncio.sleep(REDIRECT_DELAY_S)
            await self._node.client.delete(PODS, self._name, "default")
            if not self._find_failure():
                await until(lambda: self._name in self._node.gone, 3 * TIMEOUT_S)
                with suppress(TimeoutError):  # further pods must not overflow the kubelet's queue of events
                    await until(lambda: any(event["reason"] == "Killing" for event in self._events), TIMEOUT_S)

    async def report(self) -> list[str]:
        """Waits for the event of the last hook, and returns the observations."""
        await asyncio.sleep(EVENT_DELAY_S)
        if failure := self._find_failure():
            return [f"no start: {failure['reason']}: {failure['message']}"]
        of_handlers = (line for name in self._requests for line in self._describe(name))
        return [*self._notes, *self._describe_container(), *of_handlers]

    async def _answer(self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        handler, requests = self._case.handlers[name], self._requests[name]
        request = b""
        with suppress(OSError):
            request = await reader.read(1 << 16)
        if request.startswith(_TLS_HANDSHAKE):
            request, answer = _TLS_HANDSHAKE, "HTTP/1.1 400 Bad Request\r\n\r\n"
        else:
            answer = OK if requests else ANSWERS[handler.answer]
        requests.append(request)
        origin = f"{'https' if handler.has_tls else 'http'}://127.0.0.1:{handler.port}"
        writer.write(answer.replace("ORIGIN", origin).encode())
        writer.close()

    def _find_failure(self) -> Object | None:
        failures = (event for event in self._events if re.match("Failed(?!PreStop)|OutOf", event["reason"]))
        # A busy kubelet can need a second attempt to read a ConfigMap.
        return next((event for event in failures if "failed to sync" not in event["message"]), None)

    def _is_probed(self) -> bool:
        return (self._files / "seen").exists() and all(
            self._requests[name] or self._read(name) or self._list_verdicts(name) for name in PROBES
        )

    def _read(self, name: str) -> list[str]:
        path = self._files / name
        return path.read_text(errors="backslashreplace").splitlines() if path.exists() else []

    def _list_verdicts(self, name: str) -> list[str]:
        if name not in PROBES:
            return ["failed" for event in self._events if event["reason"].lower() == f"failed{name}hook"]
        events = takewhile(lambda event: event["reason"] != "Killing", self._events)
        pattern = re.compile(rf"{name.capitalize()} probe (\w+)")
        return sorted({found[1] for event in events if (found := pattern.match(event["message"]))})

    def _describe(self, name: str) -> list[str]:
        # A kubelet can close a connection without a request when it stops a probe.
        seen = [*filter(None, self._requests[name]), *self._read(name)]
        verdict = f"{name} verdict for {self._case.handlers[name].answer}: {self._list_verdicts(name) or 'passed'}"
        return [verdict, *(f"{name} sent {each!r}" for each in dict.fromkeys(seen))]

    def _describe_container(self) -> list[str]:
        pod = self._node.versions[self._name][-1]
        end = find_container_status(pod, "app").get("state", {}).get("terminated", {})
        message = end.get("message", "")
        summary = f"ended: {status_of(pod).get('qosClass')} {end.get('exitCode')} {len(message)} {message[:20]!r}"
        return [summary, *map(_sort_options, self._read("seen"))]


def _sort_options(line: str) -> str:
    """Upstream writes the options of resolv.conf in a random order."""
    return " ".join(sorted(line.split())) if line.startswith("/etc/resolv.conf:options") else line
