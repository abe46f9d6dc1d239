"""Downloads survive a server's short failures."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import requests
import urllib3

from k8sfromscratch.provisioning import downloads
from k8sfromscratch.provisioning.artifacts.debian import _fetch
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.libvirt.image import _download


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.agents.append(self.headers["User-Agent"])
        status, body = self.server.answers.pop(0)
        self.send_response(status)
        self.send_header("Content-Length", "4")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}/file.img"
        server.agents = []
        server.pauses_s = []
        monkeypatch.setattr(urllib3.Retry, "sleep", lambda retry, *_: server.pauses_s.append(retry.get_backoff_time()))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        downloads.open_session().close()
        server.shutdown()


FETCHES = [lambda url, _: _fetch(url), lambda url, folder: _download(url, folder).read_bytes()]


@pytest.mark.parametrize("fetch", FETCHES)
def test_attempts_have_growing_pauses_and_our_name(server, tmp_path, fetch):
    server.answers = [(503, b"busy"), (429, b"busy"), (502, b"busy"), (200, b"file")]
    assert fetch(server.url, tmp_path) == b"file"
    assert server.pauses_s == [0, 2, 4]
    assert {agent.partition("/")[0] for agent in server.agents} == {"k8sfromscratch"}


@pytest.mark.parametrize("fetch", FETCHES)
def test_a_transfer_that_breaks_off_is_requested_again(server, tmp_path, monkeypatch, fetch):
    monkeypatch.setattr(downloads, "CHUNK_BYTES", 1)
    server.answers = [(200, b"fi"), (200, b"file")]
    assert fetch(server.url, tmp_path) == b"file"


def test_the_last_broken_transfer_is_reported(server):
    server.answers = [(200, b"fi")] * downloads.TRANSFERS
    with pytest.raises(ProvisioningError, match="cannot download"):
        _fetch(server.url)
    assert not server.answers


def test_a_missing_file_is_requested_once_and_the_error_has_no_password(server):
    server.answers = [(404, b"gone")]
    with pytest.raises(ProvisioningError, match="404") as raised:
        _fetch(server.url.replace("//", "//me:hush@"))
    assert len(server.agents) == 1 and "hush" not in str(raised.value)


def test_https_trusts_this_host_and_accepts_the_certificates_that_go_accepts():
    request = requests.Request("GET", "https://mirror.example/file").prepare()
    _, options = downloads.open_session().get_adapter(request.url).build_connection_pool_key_attributes(request, True)
    context = options["ssl_context"]
    assert context.verify_mode == ssl.CERT_REQUIRED and context.check_hostname
    assert (
        context.verify_flags & (ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN) == ssl.VERIFY_X509_PARTIAL_CHAIN
    )
