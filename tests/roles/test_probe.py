"""Runs the probe as on a machine: successful and failed checks, and waiting for success."""

import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from k8sfromscratch.roles.lib import probe as program
from k8sfromscratch.roles.lib.services import build_http_check, probe


class Server(ThreadingHTTPServer):
    """Returns status 500 for the first requests, then 200."""

    def __init__(self, failures: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.failures = failures
        self.url = f"http://127.0.0.1:{self.server_port}/healthz"


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        self.server.failures -= 1
        self.send_response(500 if self.server.failures >= 0 else 200)
        self.end_headers()
        self.wfile.write(b"etcd failed" if self.server.failures >= 0 else b"ok")

    def log_message(self, *_words: object) -> None:
        """Logs nothing."""


@pytest.fixture
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    with Server(getattr(request, "param", 0)) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, str(program.__file__), *words], capture_output=True, text=True, check=False)


def test_it_succeeds_if_all_checks_do(server: Server) -> None:
    assert run("a.service", "http", server.url, ",", "b.service", "run", "true").returncode == 0
    done = run("a.service", "http", server.url, ",", "b.service", "run", "false")
    assert (done.returncode, done.stdout) == (1, "")


@pytest.mark.parametrize("server", [3], indirect=True)
def test_it_repeats_checks_until_they_succeed(server: Server) -> None:
    assert run("--within=60", "--every=0.01", "a.service", "http", server.url).returncode == 0
    assert server.failures == -1


@pytest.mark.parametrize("server", [1_000_000], indirect=True)
def test_it_names_the_unhealthy_unit_and_the_reason(
    server: Server, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[list[str]] = []
    monkeypatch.setattr(program.subprocess, "run", lambda argv, **_: asked.append(argv))
    checks = ["well.service", "dns", "127.0.0.1", "x", "y", ",", "bad.service", "http", server.url]
    monkeypatch.setitem(program.KINDS, "dns", lambda *_: lambda _: True)
    assert program.main(["--within=0.05", "--every=0.01", *checks]) == 1
    said = capsys.readouterr().out
    assert said.startswith("bad.service is not healthy after 0.05 s") and "500 etcd failed" in said
    assert asked == [["journalctl", "--no-pager", "--lines=40", "--unit=bad.service"]]


def test_patience_multiplies_the_time_for_one_answer(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the first check of a slow, healthy machine fails, and a second deployment reports a change."""
    respond = Handler.do_GET

    def respond_late(handler: Handler) -> None:
        threading.Event().wait(0.1)
        respond(handler)

    monkeypatch.setattr(Handler, "do_GET", respond_late)
    monkeypatch.setattr(program, "ANSWER_S", 0.001)
    monkeypatch.setattr(program, "COMMAND_S", 0.001)
    checks = ["a.service", "run", "sleep", "0.1", ",", "b.service", "http", server.url]
    assert program.main(checks) == 1
    assert program.main(["--patience=30000", *checks]) == 0


def test_files_of_a_check_may_be_created_later(tmp_path: Path) -> None:
    marker = tmp_path / "kubeconfig"
    made: list[int] = []

    def make() -> program.Check:
        made.append(1)
        if len(made) < 3:
            raise FileNotFoundError(marker)
        return lambda _: True

    assert program.wait(make, until_s=float("inf"), every_s=0.0) is None
    assert len(made) == 3
    del made[:]
    assert "FileNotFoundError" in str(program.wait(make, until_s=0.0, every_s=1.0))


@pytest.mark.parametrize(
    ("address", "flags", "holds"),
    [("10.96.0.1", 0x8180, True), ("10.96.0.2", 0x8180, False), ("10.96.0.1", 0x8183, False)],
    ids=["right", "another address", "NXDOMAIN"],
)
def test_dns_must_return_the_expected_address(
    address: str, flags: int, holds: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))

        def answer() -> None:
            question, client = server.recvfrom(512)
            record = struct.pack("!HHHLH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(address)
            server.sendto(question[:2] + struct.pack("!HHHHH", flags, 1, 1, 0, 0) + question[12:] + record, client)

        thread = threading.Thread(target=answer)
        thread.start()
        monkeypatch.setattr(program, "DNS_PORT", server.getsockname()[1])
        assert program.dns_resolves("127.0.0.1", "kubernetes.default.svc.cluster.local", "10.96.0.1")(60) is holds
        thread.join()


def test_the_roles_use_checks_that_the_probe_knows() -> None:
    line = probe(
        {
            "kube-apiserver.service": build_http_check("https://127.0.0.1:6443/readyz", ca="/etc/ca.crt"),
            "containerd.service": "run ctr version",
        }.items(),
        "--within=60",
    )
    _python, _script, *words = line.split()
    options, checks = program.parse_arguments(words)
    assert options == {"--within": "60"}
    assert checks == [
        ("kube-apiserver.service", ["http", "https://127.0.0.1:6443/readyz", "/etc/ca.crt"]),
        ("containerd.service", ["run", "ctr", "version"]),
    ]


@pytest.mark.parametrize(
    "words",
    [
        [],
        ["a.service"],
        ["a.service", "ping", "x"],
        ["--for=3", "a.service", "run", "true"],
        ["a.service", "run", "true", ","],
    ],
)
def test_unknown_arguments_are_rejected(words: list[str]) -> None:
    with pytest.raises(SystemExit):
        program.parse_arguments(list(words))
