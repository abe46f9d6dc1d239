"""The kubelet's side of port-forward over SPDY, without I/O.

    client                                                         server
    SYN_STREAM streamtype=error port=80 requestid=0          ──►
    SYN_STREAM streamtype=data  port=80 requestid=0          ──►   `PortEvent` with the port: connect to it
    data of the connection                                   ◄─►   `PortEvent` with data; `write`
                                                             ◄──   `fail`: a message on the error stream
                                                             ◄──   the end of both streams: `finish`

Each connection to the port is one pair of streams. Source: kubelet/pkg/cri/streaming/portforward.
"""

from dataclasses import dataclass

from k8sfromscratch.core.protocols.streams.spdy import REFUSED_STREAM, Data, Opened, Reset, SpdyConnection


@dataclass(frozen=True, slots=True)
class PortEvent:
    """A new connection if `port` is set, otherwise data for an existing one. `stream` is the number of its data stream.

    `is_last` is true if the client sends nothing more.
    """

    stream: int
    port: int = 0
    data: bytes = b""
    is_last: bool = False


class PortServer:
    """One connection of a client. After each call, send the bytes of `take()` to the client."""

    def __init__(self) -> None:
        self._spdy = SpdyConnection(client=False)
        self._errors: dict[tuple[str, str], int] = {}
        """Error streams that wait for their data stream, by port and request."""
        self._pairs: dict[int, int] = {}
        """Maps data streams to their error streams."""

    def receive(self, data: bytes) -> list[PortEvent]:
        """Raises SpdyError."""
        events = []
        for event in self._spdy.receive(data):
            if isinstance(event, Opened):
                events += self._open(event)
            elif isinstance(event, Data) and event.stream in self._pairs:
                events.append(PortEvent(event.stream, data=event.data, is_last=event.fin))
            elif isinstance(event, Reset) and event.stream in self._pairs:
                events.append(PortEvent(event.stream, is_last=True))
        return events

    def _open(self, opened: Opened) -> list[PortEvent]:
        kind, port = opened.headers.get("streamtype"), opened.headers.get("port", "")
        key = port, opened.headers.get("requestid", "")
        if kind == "error" and key not in self._errors:
            self._errors[key] = opened.stream
        elif kind == "data" and key in self._errors and port.isascii() and port.isdigit() and 0 < int(port) < 65536:
            self._pairs[opened.stream] = self._errors.pop(key)
        else:
            self._spdy.reset(opened.stream, REFUSED_STREAM)
            return []
        self._spdy.reply(opened.stream)
        return [PortEvent(opened.stream, port=int(port))] if kind == "data" else []

    def write(self, stream: int, data: bytes) -> None:
        if stream in self._pairs:
            self._spdy.send(stream, data)

    def fail(self, stream: int, message: str) -> None:
        if stream in self._pairs:
            self._spdy.send(self._pairs[stream], message.encode())

    def finish(self, stream: int) -> None:
        """Ends both streams. An error stream without data means success."""
        if stream in self._pairs:
            self._spdy.send(stream, b"", fin=True)
            self._spdy.send(self._pairs.pop(stream), b"", fin=True)

    def take(self) -> bytes:
        return self._spdy.take()
