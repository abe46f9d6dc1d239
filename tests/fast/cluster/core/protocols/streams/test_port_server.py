"""The kubelet's side of port-forward and exec, with an SPDY client."""

import orjson

from k8sfromscratch.core.protocols.streams.command_server import CommandServer
from k8sfromscratch.core.protocols.streams.port_server import PortEvent, PortServer
from k8sfromscratch.core.protocols.streams.remotecommand import RESIZE, STDIN, RequestedStreams
from k8sfromscratch.core.protocols.streams.spdy import Data, Reset, SpdyConnection


def test_each_pair_of_streams_is_a_connection() -> None:
    client, server = SpdyConnection(client=True), PortServer()
    pairs = []
    for request in ("0", "1"):
        headers = {"port": "80", "requestid": request}
        pairs.append([client.open({**headers, "streamtype": kind}) for kind in ("error", "data")])
    assert server.receive(client.take()) == [PortEvent(data, port=80) for _, data in pairs]
    client.receive(server.take())
    (_, first), (error, second) = pairs
    client.send(first, b"GET /", fin=True)
    assert server.receive(client.take()) == [PortEvent(first, data=b"GET /", is_last=True)]
    server.write(first, b"200")
    server.fail(second, "refused")
    server.finish(second)
    assert client.receive(server.take()) == [
        Data(first, b"200", False),
        Data(error, b"refused", False),
        Data(second, b"", True),
        Data(error, b"", True),
    ]


def test_a_stream_without_a_valid_port_is_refused() -> None:
    for headers in ({"streamtype": "data", "port": "80"}, {"streamtype": "other", "port": "80"}, {}):
        client, server = SpdyConnection(client=True), PortServer()
        stream = client.open(headers)
        assert server.receive(client.take()) == []
        assert client.receive(server.take()) == [Reset(stream, 3)]
    client, server = SpdyConnection(client=True), PortServer()
    for kind in ("error", "data"):
        client.open({"streamtype": kind, "port": "70000"})
    assert server.receive(client.take()) == []


def test_a_command_gets_its_input() -> None:
    client = SpdyConnection(client=True)
    server = CommandServer(RequestedStreams(stdin=True, stdout=True, stderr=False, tty=True))
    error, stdin, _, resize = (client.open({"streamtype": kind}) for kind in ("error", "stdin", "stdout", "resize"))
    client.send(resize, b'{"Width":80,"Height":24}')
    client.send(stdin, b"exit\n", fin=True)
    assert server.receive(client.take()) == [(RESIZE, b'{"Width":80,"Height":24}', False), (STDIN, b"exit\n", True)]
    assert server.is_ready
    client.receive(server.take())
    server.fail("no such container")
    status = next(event for event in client.receive(server.take()) if isinstance(event, Data) and event.stream == error)
    assert orjson.loads(status.data)["message"] == "no such container"
