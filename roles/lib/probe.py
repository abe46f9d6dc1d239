"""Checks the health of services. Runs on a machine, and exits with 0 if all checks succeed.

probe.py [--within=SECONDS --every=SECONDS] [--patience=FACTOR] [--crashes=N] UNIT CHECK [, UNIT CHECK]…

http URL [CA [CERT KEY]]          the URL returns status 200; with the CA `-`, any certificate is accepted
node NAME [DIRECTORY]             the Node is Ready (read with the kubelet's credentials); its kubelet only needs to have
                                  reported while the directory contains no CNI configuration
dns SERVER NAME ADDRESS           the DNS server returns ADDRESS for NAME
run COMMAND                       the command succeeds

With `--within` it repeats each check until it succeeds. If the time is over, it prints the end of the unit's log. The
program repeats the checks itself, because starting it ten times a second would overload a machine that is starting all
its services. `--patience=FACTOR` multiplies the time limit of each single answer, for slow machines. With
`--crashes`, it gives up as soon as systemd has restarted one of the units this often.
"""

import contextlib
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

KUBECONFIG = Path("/etc/kubernetes/kubelet.kubeconfig")
OPTIONS = {"--within", "--every", "--patience", "--crashes"}
LOG_LINES = 40
DNS_PORT = 53
ANSWER_S, DNS_ANSWER_S, COMMAND_S = 5.0, 1.0, 60.0

Check = Callable[[float], bool]
"""Receives the factor for its time limit."""


class CheckFailed(Exception):
    """A check received a wrong response."""


def get(url: str, tls: Any, timeout_s: float) -> tuple[int, bytes]:
    # imported here and below, because DNS checks do not need them
    from http.client import HTTPConnection, HTTPSConnection

    parts = urlsplit(url)
    host, port = str(parts.hostname), parts.port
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
    tls = None
    if ca == "-":
        import ssl

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    elif ca:
        tls = build_tls_context(cafile=ca)
    if tls and client:
        tls.load_cert_chain(*client)

    def check(patience: float) -> bool:
        status, body = get(url, tls, ANSWER_S * patience)
        if status != 200:
            raise CheckFailed(f"{url}: {status} {body.decode(errors='replace').strip()[-300:]}")
        return True

    return check


def build_tls_context(**authority: str) -> Any:
    import ssl

    return ssl.create_default_context(**authority)


def node_is_ready(name: str, networks: str = "") -> Check:
    import base64
    import json
    import tempfile

    import yaml

    config = yaml.safe_load(KUBECONFIG.read_text())
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    tls = build_tls_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
    with tempfile.NamedTemporaryFile() as pair:
        pair.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
        pair.flush()
        tls.load_cert_chain(pair.name)

    def check(patience: float) -> bool:
        status, body = get(f"{cluster['server']}/api/v1/nodes/{name}", tls, ANSWER_S * patience)
        if status != 200:
            raise CheckFailed(f"the apiserver returned status {status}")
        conditions = {condition["type"]: condition for condition in json.loads(body)["status"].get("conditions", [])}
        ready = conditions.get("Ready", {"status": "Unknown", "message": "the kubelet has not reported yet"})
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

    def check(patience: float) -> bool:
        with socket.socket(family, socket.SOCK_DGRAM) as client:
            client.settimeout(DNS_ANSWER_S * patience)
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
    def check(patience: float) -> bool:
        result = subprocess.run(
            command,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            timeout=COMMAND_S * patience,
            check=False,
        )
        if result.returncode != 0:
            raise CheckFailed(result.stderr.strip()[-300:])
        return True

    return check


KINDS: dict[str, Callable[..., Check]] = {"http": answers, "node": node_is_ready, "dns": dns_resolves, "run": succeeds}


class Crashed(Exception):
    """systemd restarts the unit again and again."""


def watch_crashes(units: list[str], limit: int) -> Callable[[], None]:
    """Returns a function that raises Crashed if a unit has been restarted `limit` times since this call."""

    def count() -> list[int]:
        command = ["systemctl", "show", "--value", "--property=NRestarts", *units]
        return [int(word) for word in subprocess.run(command, capture_output=True, check=False).stdout.split()]

    before, last_s = count(), time.monotonic()

    def raise_if_crashed() -> None:
        nonlocal last_s
        if time.monotonic() - last_s > 1:
            last_s = time.monotonic()
            for unit, old, new in zip(units, before, count(), strict=False):
                if new - old >= limit:
                    raise Crashed(unit)

    return raise_if_crashed


def wait(
    create_check: Callable[[], Check],
    until_s: float,
    every_s: float,
    patience: float = 1,
    raise_if_crashed: Callable[[], None] = lambda: None,
) -> str | None:
    """Returns None when the check succeeds, or the last problem when the time is over. Creating the check is also
    repeated, because the files that it reads may not exist yet.
    """
    check: Check | None = None
    while True:
        try:
            check = check or create_check()
            if check(patience):
                return None
            why = "the response is wrong"
        except Exception as error:
            why = f"{type(error).__name__}: {error}"
        if time.monotonic() + every_s > until_s:
            return why
        raise_if_crashed()
        time.sleep(every_s)


def parse_arguments(words: list[str]) -> tuple[dict[str, str], list[tuple[str, list[str]]]]:
    """Parses the arguments into options and (unit, check) pairs."""
    options: dict[str, str] = {}
    while words and words[0].startswith("--"):
        name, _, value = words.pop(0).partition("=")
        options[name] = value
    found: list[list[str]] = [[]]
    for word in words:
        if word == ",":
            found.append([])
        else:
            found[-1].append(word)
    if any(len(one) < 3 or one[1] not in KINDS for one in found) or not options.keys() <= OPTIONS:
        raise SystemExit(__doc__)
    return options, [(unit, check) for unit, *check in found]


def main(argv: list[str]) -> int:
    options, checks = parse_arguments(list(argv))
    within_s, every_s = float(options.get("--within", 0)), float(options.get("--every", 1))
    until_s = time.monotonic() + within_s
    crashes = int(options.get("--crashes", 0))
    raise_if_crashed = watch_crashes([unit for unit, _ in checks], crashes) if crashes else lambda: None
    for unit, (kind, *arguments) in checks:
        try:
            why = wait(
                partial(KINDS[kind], *arguments),
                until_s,
                every_s,
                float(options.get("--patience", 1)),
                raise_if_crashed,
            )
            problem = f"is not healthy after {within_s:g} s ({why})"
        except Crashed as crashed:
            unit = why = str(crashed)
            problem = f"has ended {crashes} times"
        if why is None:
            continue
        if within_s:
            print(f"{unit} {problem}; end of its log:", flush=True)
            subprocess.run(["journalctl", "--no-pager", f"--lines={LOG_LINES}", f"--unit={unit}"], check=False)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
