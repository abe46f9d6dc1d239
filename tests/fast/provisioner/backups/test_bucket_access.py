"""A bucket that cannot hold the copies of volumes is refused with the cause, before restic begins its retries."""

import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from k8sfromscratch.components.backup import destinations
from k8sfromscratch.components.backup.agents import Status
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.core.lifecycle import volume_copies


class Service(BaseHTTPRequestHandler):
    """A bucket whose server has one `fault`."""

    def do_PUT(self):
        content = self.rfile.read(int(self.headers["Content-Length"]))
        if not self.is_denied():
            self.server.objects[self.path] = content
            self.answer(200)

    def do_GET(self):
        if self.is_denied():
            return
        content, fault = self.server.objects[self.path], self.server.fault
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        part = content[first : last + 1]
        if fault == "no ranges" or (fault == "no complete range" and part == content):
            self.answer(200, content)
        else:
            part = content[: len(part)] if fault == "wrong bytes" else part
            self.answer(206, part, {"Content-Range": f"bytes {first}-{last}/{len(content)}"})

    def do_DELETE(self):
        if not self.is_denied():
            del self.server.objects[self.path]
            self.answer(204)

    def is_denied(self):
        if self.server.fault == self.command:
            self.answer(403, b"<Error><Code>AccessDenied</Code></Error>")
        return self.server.fault == self.command

    def answer(self, status, body=b"", headers=None):
        self.send_response(status)
        usual = {"ETag": "1", "Last-Modified": self.date_time_string(), "Content-Length": len(body)}
        for name, value in (usual | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Service) as server:
        server.objects, server.fault = {}, ""
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def select_holder(server, tmp_path, monkeypatch):
    """The master's agent responds."""
    status = Status(room_bytes=2**40, files={}, repositories=[])
    monkeypatch.setattr(destinations, "survey", lambda agents: ({agent.name: status for agent in agents}, {}))
    (credentials := tmp_path / "credentials").write_text("aws_access_key_id=a\naws_secret_access_key=s\n")
    words = ["--destination=s3://backups/shop", f"--s3-endpoint=http://127.0.0.1:{server.server_port}"]
    words += [f"--s3-credentials-file={credentials}", "--node-name=master-1", "--recipients=age1"]
    flags = BackupFlags.parse([*words, "--description-file=unread", "--keys-file=unread"])
    keys = {volume_copies.SECRET: "00" * 32, volume_copies.AGENTS_SECRET: "11" * 32}
    machines = {"master-1": "192.0.2.11"}, {"worker-1": "192.0.2.21"}
    return lambda: destinations.Destinations.find(flags, keys, *machines).select("worker-1", "")


def test_a_working_bucket_is_accepted_and_keeps_no_file_of_the_test(server, select_holder):
    assert select_holder().name == "master-1"
    assert server.objects == {}


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("PUT", "PUT .*AccessDenied"),
        ("GET", "GET .*AccessDenied"),
        ("DELETE", "DELETE .*AccessDenied"),
        ("no ranges", "non-partial response"),
        ("no complete range", "non-partial response"),
        ("wrong bytes", "not those that were written"),
    ],
)
def test_the_error_of_a_volume_names_the_fault_of_its_bucket(server, select_holder, fault, cause):
    server.fault = fault
    with pytest.raises(BackupError, match=f"must allow put, get with byte ranges, and delete: .*{cause}") as refusal:
        select_holder()
    assert len(str(refusal.value)) <= 500  # a volume's annotation keeps no more
    assert len(server.objects) == (fault == "DELETE")
