"""The probe of the machine tool: successful and failed checks, and waiting for success."""

import socket
import struct
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool import probe
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.provisioning.cluster.health_checks import http_check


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


def test_each_check_has_its_own_result(server: Server) -> None:
    checks = [http_check("a", server.url).words, "run true", "run false"]
    assert probe.test(checks, within_s=0, timeout_factor=100) == [True, True, False]


@pytest.mark.parametrize("server", [3], indirect=True)
def test_it_repeats_checks_until_they_succeed(server: Server) -> None:
    probe.wait([http_check("a", server.url)[:2]], within_s=60, every_s=0.01, timeout_factor=100)
    assert server.failures == -1


@pytest.mark.parametrize("server", [1_000_000], indirect=True)
def test_it_names_the_unhealthy_unit_and_the_reason(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probe, "read_log", lambda unit: f"the log of {unit}")
    checks = [("good.service", "run true"), ("bad.service", f"http {server.url}")]
    with pytest.raises(ToolError, match=r"^bad.service is not healthy after 0 s .*500 etcd failed.*\nthe log of bad"):
        probe.wait(checks, within_s=0, every_s=0.01, timeout_factor=100)


def test_timeout_factor_multiplies_the_time_for_one_answer(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the first check of a slow, healthy machine fails, and a second deployment reports a change."""
    respond = Handler.do_GET

    def respond_late(handler: Handler) -> None:
        threading.Event().wait(0.1)
        respond(handler)

    monkeypatch.setattr(Handler, "do_GET", respond_late)
    monkeypatch.setattr(probe, "ANSWER_S", 0.001)
    monkeypatch.setattr(probe, "COMMAND_S", 0.001)
    checks = ["run sleep 0.1", f"http {server.url}"]
    assert probe.test(checks, within_s=0, timeout_factor=1) == [False, False]
    assert probe.test(checks, within_s=0, timeout_factor=30000) == [True, True]


def test_files_of_a_check_may_be_created_later(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    marker = tmp_path / "kubeconfig"
    made: list[int] = []

    def make() -> probe.Check:
        made.append(1)
        if len(made) < 3:
            raise FileNotFoundError(marker)
        return lambda _: True

    monkeypatch.setitem(probe.KINDS, "late", make)
    probe.wait([("a.service", "late")], within_s=float("inf"), every_s=0, timeout_factor=1)
    assert len(made) == 3
    del made[:]
    with pytest.raises(ToolError, match="FileNotFoundError"):
        probe.wait([("a.service", "late")], within_s=0, every_s=1, timeout_factor=1)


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
        monkeypatch.setattr(probe, "DNS_PORT", server.getsockname()[1])
        assert probe.dns_resolves("127.0.0.1", "kubernetes.default.svc.cluster.local", "10.96.0.1")(60) is holds
        thread.join()


def test_an_unknown_kind_of_check_is_an_error() -> None:
    with pytest.raises(KeyError, match="ping"):
        probe.test(["ping x"], within_s=0, timeout_factor=1)
