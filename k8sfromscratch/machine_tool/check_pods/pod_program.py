"""The program in the pods of `pod_test`. Its text is their command, so it needs only Python's standard library.

serve        the pod's process: responds to HTTP, and logs the first line of each datagram
write        writes a file to the pod's volume
test JSON    runs with exec: sends datagrams, connects, resolves names, and prints the errors as JSON
"""

import json
import os
import signal
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

PORT = 8080
DNS_PORT = 53
DATA = "/data"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
OUTSIDE_ZONE = "example.com"
"""Reserved by RFC 2606. The tests ask for random names in it, which no cache has."""
STATUSES = {0: "NOERROR", 2: "SERVFAIL", 3: "NXDOMAIN", 5: "REFUSED"}
COPIES = 3
POLL_S = 0.2
IP_MTU_DISCOVER = 10
IPV6_MTU_DISCOVER = 23
PMTUDISC_PROBE = 3
"""Forbids fragments, and ignores what the kernel has learned about the path. Source: ip(7)."""


def serve() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    is_dual = socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as receiver:
        receiver.bind(("", PORT))
        listener = socket.create_server(("", PORT), family=family, dualstack_ipv6=is_dual)
        threading.Thread(target=_respond, args=[listener], daemon=True).start()
        print("listening", flush=True)
        while True:
            print(receiver.recv(512).partition(b"\n")[0].decode(errors="replace"), flush=True)


def _respond(listener: socket.socket) -> None:
    while True:
        with suppress(OSError), listener.accept()[0] as client:
            client.settimeout(5)
            client.recv(65536)
            client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")


def _send(node: str, address: str, mtu: int) -> None:
    is_ipv6 = ":" in address
    with socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM) as sender:
        level, option = (socket.IPPROTO_IPV6, IPV6_MTU_DISCOVER) if is_ipv6 else (socket.IPPROTO_IP, IP_MTU_DISCOVER)
        sender.setsockopt(level, option, PMTUDISC_PROBE)
        for kind, size in (("small", 0), ("full", mtu - (48 if is_ipv6 else 28))):
            with suppress(OSError):  # the receiver's log shows the loss
                sender.sendto(f"{node} {address} {kind}\n".encode().ljust(size), (address, PORT))


def _repeat(attempt: Callable[[float], str], within_s: float) -> str:
    """Returns "" as soon as the attempt does, and otherwise its last problem. The attempt gets its time limit."""
    until_s = time.monotonic() + within_s
    while True:
        try:
            problem = attempt(within_s / 5)
        except OSError as error:
            problem = error.strerror or str(error)
        if not problem or time.monotonic() > until_s:
            return problem
        time.sleep(within_s / 50)


def _request(link: socket.socket, path: str, header: str) -> str:
    """Returns the first line of a response whose status is not 200, or ""."""
    link.sendall(f"GET {path} HTTP/1.1\r\n{header}\r\nConnection: close\r\n\r\n".encode())
    line = link.recv(100).partition(b"\r")[0].decode(errors="replace") or "no response"
    return "" if " 200 " in line else line


def reach(address: str, port: int, host: str, within_s: float) -> str:
    """Expects the status 200 for the `host`. Returns the last error, or ""."""

    def attempt(timeout_s: float) -> str:
        with socket.create_connection((address, port), timeout_s) as link:
            return _request(link, "/", f"Host: {host}")

    return _repeat(attempt, within_s)


def _call_api(result: dict[str, Any], timeout_s: float) -> str:
    """Reads the API as a client library does. Sets the result `api` for the connection, and returns later errors."""
    import ssl

    address = os.environ.get("KUBERNETES_SERVICE_HOST", "")
    try:
        link = socket.create_connection((address, int(os.environ.get("KUBERNETES_SERVICE_PORT", 443))), timeout_s)
    except OSError as error:
        result["api"] = error.strerror or str(error)
        raise
    result["api"] = ""
    with link, open(f"{ACCOUNT}/token") as token:
        context = ssl.create_default_context(cafile=f"{ACCOUNT}/ca.crt")
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Go's clients accept more certificates
        with context.wrap_socket(link, server_hostname=address) as secure:
            return _request(secure, "/api", f"Host: kubernetes\r\nAuthorization: Bearer {token.read()}")


def list_name_servers() -> list[str]:
    with suppress(OSError), open("/etc/resolv.conf", errors="replace") as file:
        return [words[1] for words in map(str.split, file) if len(words) > 1 and words[0] == "nameserver"]
    return []


def ask(server: str, port: int, name: str, timeout_s: float, is_tcp: bool = False) -> str:
    """Returns the status of a name server's response, such as NXDOMAIN. Raises OSError."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 4711, 0x0100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)
    length = struct.pack("!H", len(query)) if is_tcp else b""
    family = socket.AF_INET6 if ":" in server else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM) as client:
        client.settimeout(timeout_s)
        client.connect((server, port))
        client.sendall(length + query)
        with client.makefile("rb") as stream:
            header = stream.read(len(length) + 4)[len(length) :]
    if len(header) < 4:
        raise OSError("the response is incomplete")
    return STATUSES.get(header[3] & 0xF, "an error")


def _expect(server: str, port: int, name: str, accepted: Sequence[str], is_tcp: bool, timeout_s: float) -> str:
    """Without a `server`, it asks the pod's own."""
    status = ask(server or next(iter(list_name_servers()), ""), port, name, timeout_s, is_tcp)
    return "" if status in accepted else status


def _resolve(name: str, expected: str, timeout_s: float) -> str:
    """Uses the search list, as applications do. The pod's resolv.conf has the time limit."""
    addresses = sorted({str(found[4][0]) for found in socket.getaddrinfo(name, None)})
    return "" if not expected or expected in addresses else f"it gets {', '.join(addresses)} instead of {expected}"


def test(
    node: str,
    peers: list[str],
    targets: dict[str, tuple[str, int, str]],
    name: Sequence[str],
    questions: dict[str, Sequence[Any]],
    within_s: float,
) -> None:
    """`targets`, `name` and `questions` have arguments for `reach`, `_resolve` and `_expect`. All run at the same time."""
    with open("/sys/class/net/eth0/mtu") as file:
        result: dict[str, Any] = {"mtu": int(file.read()), "name server": ", ".join(list_name_servers())}
    attempts = {key: partial(_expect, *question) for key, question in questions.items()}
    attempts["token"] = partial(_call_api, result)
    if name:
        attempts["dns"] = partial(_resolve, name[0], name[1])
    tests = {key: partial(_repeat, attempt) for key, attempt in attempts.items()}
    tests |= {key: partial(reach, *target) for key, target in targets.items()}

    def record(key: str) -> None:
        result[key] = tests[key](within_s)

    threads = [threading.Thread(target=record, args=[key]) for key in tests]
    for thread in threads:
        thread.start()
    for _ in range(COPIES):
        for address in peers:
            _send(node, address, result["mtu"])
        time.sleep(POLL_S)
    for thread in threads:
        thread.join()
    print(json.dumps(result))


def write() -> None:
    try:
        with open(f"{DATA}/check", "wb", buffering=0) as file:
            file.write(b"check")
            os.fsync(file.fileno())
        os.unlink(f"{DATA}/check")  # the node keeps a deleted volume unless it is empty
    except OSError as error:
        sys.exit(f"cannot write to the volume: {error.strerror}")


if __name__ == "__main__":
    if sys.argv[1] == "test":
        test(**json.loads(sys.argv[2]))
    elif sys.argv[1] == "write":
        write()
    else:
        serve()
