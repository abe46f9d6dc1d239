"""Waits until services are healthy. A check is a line of words:

http URL [CA [CERT KEY]]          the URL returns status 200; with the CA `-`, any certificate is accepted
node NAME [DIRECTORY]             the Node is Ready (read with the kubelet's credentials); its kubelet only needs to have
                                  reported while the directory contains no CNI configuration
dns SERVER NAME ADDRESS           the DNS server returns ADDRESS for NAME
run COMMAND                       the command succeeds

The tool repeats the checks itself, because starting it ten times a second would overload a machine that is starting
all its services. `timeout_factor` multiplies the time limit of each single answer, for slow machines.
"""

import contextlib
import shlex
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.core.backoff import pace_s
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import repeat

TIMED_OUT = "is not healthy after"
"""Marks the error of a wait that has reached its time limit."""
LOG_LINES = 40
DNS_PORT = 53
ANSWER_S = 5.0
DNS_ANSWER_S = 1.0
COMMAND_S = 60.0

Check = Callable[[float], bool]
"""Receives the factor for its time limit."""


class CheckFailed(Exception):
    """A check received a wrong response."""


def get(url: str, tls: Any, timeout_s: float) -> tuple[int, bytes]:
    # imported here and below, because DNS checks do not need them
    from http.client import HTTPConnection, HTTPSConnection

    parts = urlsplit(url)
    host = str(parts.hostname)
    port = parts.port
    connection = (
        HTTPSConnection(host, port, timeout=timeout_s, context=tls)
        if parts.scheme == "https"
        else HTTPConnection(host, port, timeout=timeout_s)
    )
    with contextlib.closing(connection):
        connection.request("GET", parts.path)
        answer = connection.getresponse()
        return answer.status, answer.read()


def answers(url: str, ca: str = "", *client: str) -> Check:
    import ssl

    from k8sfromscratch.component_base.tls.lenient import create_default_context

    tls = None
    if ca == "-":
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    elif ca:
        tls = create_default_context(cafile=ca)
    if tls and client:
        tls.load_cert_chain(*client)

    def check(timeout_factor: float) -> bool:
        status, body = get(url, tls, ANSWER_S * timeout_factor)
        if status != 200:
            raise CheckFailed(f"{url}: {status} {body.decode(errors='replace').strip()[-300:]}")
        return True

    return check


def node_is_ready(name: str, networks: str = "") -> Check:
    from k8sfromscratch.api.conditions import condition_of
    from k8sfromscratch.machine_tool.api import Api

    connect = cache(partial(Api, Path(layout.KUBELET_KUBECONFIG)))  # a handshake costs more than many requests

    def check(timeout_factor: float) -> bool:
        node = connect(ANSWER_S * timeout_factor).request("GET", f"/api/v1/nodes/{name}")
        ready = condition_of(node or {}, "Ready") or {
            "status": "Unknown",
            "message": "the kubelet has not reported yet",
        }
        lacks_network = networks and not any(Path(networks).glob("*.conf*"))
        if ready["status"] != "True" and not (lacks_network and ready["status"] == "False"):
            raise CheckFailed(f"node {name} is not Ready: {ready.get('message', '')}")
        return True

    return check


def dns_resolves(server: str, name: str, address: str) -> Check:
    """Returns a check that the DNS server responds with exactly one record of the expected address, A or AAAA."""
    family, kind = (socket.AF_INET6, 28) if ":" in address else (socket.AF_INET, 1)
    question = (
        b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        + b"\0"
        + struct.pack("!HH", kind, 1)
    )

    def check(timeout_factor: float) -> bool:
        with socket.socket(family, socket.SOCK_DGRAM) as client:
            client.settimeout(DNS_ANSWER_S * timeout_factor)
            client.sendto(struct.pack("!HHHHHH", 4711, 0x0100, 1, 0, 0, 0) + question, (server, DNS_PORT))
            answer = client.recv(512)
        identifier, flags, _questions, answers = struct.unpack("!HHHH", answer[:8])
        return (
            identifier == 4711
            and flags & 0xF == 0
            and answers == 1
            and socket.inet_pton(family, address) in answer[12 + len(question) :]
        )

    return check


def succeeds(*command: str) -> Check:
    def check(timeout_factor: float) -> bool:
        result = subprocess.run(
            command,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            timeout=COMMAND_S * timeout_factor,
            check=False,
        )
        if result.returncode != 0:
            raise CheckFailed(result.stderr.strip()[-300:])
        return True

    return check


KINDS: dict[str, Callable[..., Check]] = {"http": answers, "node": node_is_ready, "dns": dns_resolves, "run": succeeds}


def watch_crashes(units: list[str], limit: int) -> Callable[[], None]:
    """Returns a function that raises ToolError if a unit has been restarted `limit` times since this call."""

    def count() -> list[int]:
        command = ["systemctl", "show", "--value", "--property=NRestarts", *units]
        return [int(word) for word in subprocess.run(command, capture_output=True, check=False).stdout.split()]

    before = count()
    last_s = time.monotonic()

    def raise_if_crashed() -> None:
        nonlocal last_s
        if time.monotonic() - last_s > 1:
            last_s = time.monotonic()
            for unit, old, new in zip(units, before, count(), strict=False):
                if new - old >= limit:
                    raise ToolError(f"{unit} has ended {limit} times; end of its log:\n{read_log(unit)}")

    return raise_if_crashed


def _repeat(words: str, until_s: float, every_s: float, timeout_factor: float, between: Callable[[], None]) -> str:
    """Returns "" when the check succeeds, or the last problem when the time is over. Creating the check is also repeated,
    because the files that it reads may not exist yet.
    """
    kind, *arguments = shlex.split(words)
    create = KINDS[kind]
    check = None
    for attempt in repeat(until_s - every_s - time.monotonic(), every_s, progress=between):
        used_s = time.thread_time()
        try:
            check = check or create(*arguments)
            if check(timeout_factor):
                return ""
            why = "the response is wrong"
        except Exception as error:
            why = f"{type(error).__name__}: {error}"
        if timeout_factor > 1:  # a handshake costs the server as much as this client
            attempt.pause_s = pace_s(every_s, 2 * (time.thread_time() - used_s))
    return why


def explain(words: str, timeout_factor: float) -> str:
    """Runs a check once. Returns its problem in one line, or ""."""
    return " ".join(_repeat(words, 0, 0, timeout_factor, lambda: None).removeprefix("CheckFailed: ").split())


def read_log(unit: str) -> str:
    command = ["journalctl", "--no-pager", f"--lines={LOG_LINES}", f"--unit={unit}"]
    try:
        return subprocess.run(command, capture_output=True, text=True, errors="replace", check=False).stdout.rstrip()
    except OSError as error:
        return str(error)


def wait(
    checks: Sequence[Sequence[str]], within_s: float, every_s: float, timeout_factor: float, crashes: int = 0
) -> None:
    """Waits until all checks (unit, words) have succeeded. Raises ToolError with the end of the unit's log.

    With `crashes`, it gives up as soon as systemd has restarted one of the units this often.
    """
    until_s = time.monotonic() + within_s
    raise_if_crashed = watch_crashes([unit for unit, _ in checks], crashes) if crashes else lambda: None
    for unit, words in checks:
        if why := _repeat(words, until_s, every_s, timeout_factor, raise_if_crashed):
            raise ToolError(f"{unit} {TIMED_OUT} {within_s:g} s ({why}); end of its log:\n{read_log(unit)}")


def test(checks: Sequence[str], within_s: float, timeout_factor: float) -> list[bool]:
    """Runs the checks (words) at the same time. Returns whether each has succeeded in time."""
    from concurrent.futures import ThreadPoolExecutor

    until_s = time.monotonic() + within_s
    with ThreadPoolExecutor(len(checks) or 1) as pool:
        return list(pool.map(lambda words: not _repeat(words, until_s, 1, timeout_factor, lambda: None), checks))
