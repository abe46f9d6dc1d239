"""A backup agent lets each node add to one repository, and only masters remove anything."""

import base64
import hashlib
import http.client
import json
import socket
import ssl
import threading
import time
from datetime import UTC, datetime

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.backup import stores
from k8sfromscratch.components.backup.agent.server import Agent
from k8sfromscratch.components.backup.config import AgentFlags
from k8sfromscratch.core.lifecycle.volume_copies import issue_ticket

KEY = "the key"
OWN = "volumes-00/pvc-a"
PACK = b"encrypted bytes"
NAME = hashlib.sha256(PACK).hexdigest()
MASTER = ("admin", KEY)


def build_ticket(right="append", repository=OWN, valid_s=600):
    return issue_ticket(KEY, right, repository, time.time() + valid_s)


@pytest.fixture
def call(tmp_path, monkeypatch):
    monkeypatch.setattr(stores, "measure_room", lambda folder: 1000)
    key = pki.make_key()
    (tmp_path / "key").write_bytes(pki.key_pem(key))
    (tmp_path / "crt").write_bytes(
        pki.certificate_pem(pki.issue(pki.Spec("node", usages=("server",)), key, None, datetime.now(UTC)))
    )
    (tmp_path / "agent").write_text(KEY)
    files = {"key_file": "agent", "tls_cert_file": "crt", "tls_private_key_file": "key", "destination": "backups"}
    flags = AgentFlags(**{flag: str(tmp_path / name) for flag, name in files.items()})
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE

    def send(login, method, path, body=None, **headers):
        connection = http.client.HTTPSConnection(*agent.socket.getsockname(), context=tls, timeout=30)
        headers["Authorization"] = f"Basic {base64.b64encode(':'.join(login).encode()).decode()}"
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    with Agent(flags, socket.create_server(("127.0.0.1", 0))) as agent:
        serving = threading.Thread(target=agent.serve_forever, args=(0.01,))
        serving.start()
        assert send(build_ticket(), "POST", f"/{OWN}/data/{NAME}", PACK)[0] == 200
        yield send
        agent.shutdown()
        serving.join()


def test_a_pack_is_stored_in_the_layout_of_restic(call, tmp_path):
    assert (tmp_path / "backups" / OWN / "data" / NAME[:2] / NAME).read_bytes() == PACK
    reader = build_ticket("read")
    assert json.loads(call(reader, "GET", f"/{OWN}/data/")[1]) == [{"name": NAME, "size": len(PACK)}]
    assert call(reader, "GET", f"/{OWN}/data/{NAME}", Range="bytes=2-4") == (206, PACK[2:5])
    assert call(reader, "HEAD", f"/{OWN}/config")[0] == 404
    assert json.loads(call(MASTER, "GET", "/status")[1])["repositories"] == [OWN]


@pytest.mark.parametrize(
    ("ticket", "method", "path", "body", "status"),
    [
        ({}, "DELETE", f"/{OWN}/data/{NAME}", None, 403),
        ({}, "DELETE", f"/{OWN}/", None, 403),
        ({}, "POST", f"/{OWN}/data/{NAME}", b"other bytes", 400),
        ({}, "POST", f"/{OWN}/config", b"other bytes", 403),
        ({}, "POST", f"/{OWN}/keys/{NAME}", PACK, 403),
        ({"right": "read"}, "POST", f"/{OWN}/index/{NAME}", PACK, 403),
        ({"repository": "volumes-00/pvc-b"}, "GET", f"/{OWN}/data/{NAME}", None, 401),
        ({"valid_s": -1}, "GET", f"/{OWN}/data/{NAME}", None, 401),
        ({"repository": ""}, "GET", "/status", None, 401),
        ({"repository": ""}, "DELETE", "/files/backup", None, 401),
        ({"repository": ""}, "POST", "/copy", None, 401),
    ],
)
def test_a_node_cannot_harm_or_read_other_backups(call, ticket, method, path, body, status):
    assert call(build_ticket(**ticket), method, path, body)[0] == status
    assert call(MASTER, "GET", f"/{OWN}/data/{NAME}") == (200, PACK)


def test_a_wrong_key_and_other_paths_are_refused(call):
    assert call(("admin", "another key"), "GET", "/status")[0] == 401
    assert call(MASTER, "PUT", "/files/../agent", b"x")[0] == 404


def test_copies_leave_the_reserve_of_the_disk(call):
    large = bytes(1001)
    status, text = call(build_ticket(), "POST", f"/{OWN}/data/{hashlib.sha256(large).hexdigest()}", large)
    assert status == 507
    assert b"must stay free" in text


def test_a_master_expires_a_repository(call):
    assert call(MASTER, "DELETE", f"/{OWN}/")[0] == 200
    assert json.loads(call(MASTER, "GET", "/status")[1])["repositories"] == []
