"""The program in the pods of `pod_test`. Its text is their command, so it needs only Python's standard library.

serve        the pod's process: responds to HTTP, and logs the first line of each datagram
test JSON    runs with exec: sends datagrams to the `peers`, connects to the `targets`, and prints the errors as JSON
"""

import json
import os
import signal
import socket
import sys
import threading
import time
from contextlib import suppress
from typing import Any

PORT = 8080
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


def _reach(address: str, port: int, host: str, within_s: float) -> str:
    """Returns the last error, or "". With a `host`, it also expects the status 200 for it."""
    until_s = time.monotonic() + within_s
    while True:
        try:
            with socket.create_connection((address, port), within_s / 5) as link:
                if not host:
                    return ""
                link.sendall(f"GET / HTTP/1.0\r\nHost: {host}\r\n\r\n".encode())
                problem = link.recv(100).partition(b"\r")[0].decode(errors="replace") or "no response"
                if " 200 " in problem:
                    return ""
        except OSError as error:
            problem = error.strerror or str(error)
        if time.monotonic() > until_s:
            return problem
        time.sleep(within_s / 50)


def test(node: str, peers: list[str], targets: dict[str, tuple[str, int, str]], within_s: float) -> None:
    with open("/sys/class/net/eth0/mtu") as file:
        result: dict[str, Any] = {"mtu": int(file.read())}

    def reach(name: str) -> None:
        result[name] = _reach(*targets[name], within_s)

    threads = [threading.Thread(target=reach, args=[name]) for name in targets]
    for thread in threads:
        thread.start()
    for _ in range(COPIES):
        for address in peers:
            _send(node, address, result["mtu"])
        time.sleep(POLL_S)
    for thread in threads:
        thread.join()
    print(json.dumps(result))


if __name__ == "__main__":
    serve() if sys.argv[1] == "serve" else test(**json.loads(sys.argv[2]))
