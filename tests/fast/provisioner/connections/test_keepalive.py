"""A long download must not make paramiko begin a key exchange, in which it can hang."""

import socket
from unittest.mock import Mock

import paramiko

from k8sfromscratch.provisioning.connections.keepalive import keep_alive


def test_the_client_begins_no_key_exchange(monkeypatch):
    monkeypatch.setattr(paramiko.Packetizer, "REKEY_BYTES", 100)
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as connection:
        transport = paramiko.Transport(connection)
        keep_alive(Mock(get_transport=lambda: transport))
        transport.packetizer.send_message(paramiko.Message(bytes(200)))
        assert not transport.packetizer.need_rekey()
