"""The kubelet's side of exec and attach over WebSocket, without I/O.

    client ◄── messages ──► Translator ◄── SPDY ──► CommandServer

The apiserver translates WebSocket to SPDY with the same `Translator`. Clients that connect to the kubelet directly also
use WebSocket.
"""

from k8sfromscratch.core.protocols.streams.command_server import CommandServer, Input
from k8sfromscratch.core.protocols.streams.remotecommand import RequestedStreams, Translator


class WebSocketCommandServer:
    """Has the same methods as `CommandServer`. `protocol` is the subprotocol, one of `remotecommand.PROTOCOLS`."""

    def __init__(self, wanted: RequestedStreams, protocol: str) -> None:
        self._server, self._translator = CommandServer(wanted), Translator(wanted, protocol)
        self._exchange()

    def _exchange(self) -> list[Input]:
        """Passes on what one side has for the other, until both have nothing more."""
        inputs: list[Input] = []
        while data := self._translator.to_kubelet():
            inputs += self._server.receive(data)
            self._translator.from_kubelet(self._server.take())
        self._translator.from_kubelet(self._server.take())
        return inputs

    @property
    def is_ready(self) -> bool:
        return self._server.is_ready

    def receive(self, data: bytes) -> list[Input]:
        self._translator.from_client(data)
        return self._exchange()

    def write(self, channel: int, data: bytes) -> None:
        self._server.write(channel, data)
        self._exchange()

    def finish(self, exit_code: int) -> None:
        self._server.finish(exit_code)
        self._exchange()

    def fail(self, message: str) -> None:
        self._server.fail(message)
        self._exchange()

    def take(self) -> bytes:
        return self._translator.to_client()
