"""The kubelet's side of exec and attach over SPDY, without I/O.

    client                                   server
    SYN_STREAM streamtype=error        ──►
                                       ◄──   SYN_REPLY
    … stdin, stdout, stderr, resize          `is_ready` when all streams that the client wants are open
                                       ◄──   data of stdout and stderr: `write`
                                       ◄──   a metav1.Status on the error stream, then the end of all: `finish`

`remotecommand` is the client's side. Sources: KEP-4006, kubelet/pkg/cri/streaming/remotecommand.
"""

import orjson

from k8sfromscratch.core.protocols.streams.remotecommand import CHANNEL_NAMES, ERROR, RESIZE, STDIN, RequestedStreams
from k8sfromscratch.core.protocols.streams.spdy import REFUSED_STREAM, Data, Opened, SpdyConnection

Input = tuple[int, bytes, bool]
"""A channel, its data, and whether the client sends nothing more on it."""


class CommandServer:
    """The kubelet's side of one connection. After each call, send the bytes of `take()` to the client."""

    def __init__(self, wanted: RequestedStreams) -> None:
        self._spdy = SpdyConnection(client=False)
        self._wanted = {CHANNEL_NAMES[channel]: channel for channel in wanted.channels()}
        self._streams: dict[int, int] = {}
        """Maps channels to the numbers of their streams."""

    @property
    def is_ready(self) -> bool:
        return len(self._streams) == len(self._wanted)

    def receive(self, data: bytes) -> list[Input]:
        """Accepts the client's streams. Returns what it has sent on stdin and resize. Raises SpdyError."""
        inputs: list[Input] = []
        channels = {stream: channel for channel, stream in self._streams.items()}
        for event in self._spdy.receive(data):
            if isinstance(event, Opened):
                channel = self._wanted.get(event.headers.get("streamtype", ""))
                if channel is None or channel in self._streams:
                    self._spdy.reset(event.stream, REFUSED_STREAM)
                else:
                    self._streams[channel], channels[event.stream] = event.stream, channel
                    self._spdy.reply(event.stream)
            elif isinstance(event, Data) and channels.get(event.stream) in (STDIN, RESIZE):
                inputs.append((channels[event.stream], event.data, event.fin))
        return inputs

    def write(self, channel: int, data: bytes) -> None:
        """Sends output. Drops it if the client does not want the channel."""
        if data and channel in self._streams:
            self._spdy.send(self._streams[channel], data)

    def finish(self, exit_code: int) -> None:
        self._end(_status(exit_code))

    def fail(self, message: str) -> None:
        """Reports that the command did not start."""
        self._end({"metadata": {}, "status": "Failure", "message": message, "reason": "InternalError", "code": 500})

    def _end(self, status: dict[str, object]) -> None:
        self._spdy.send(self._streams[ERROR], orjson.dumps(status))
        for stream in self._streams.values():
            self._spdy.send(stream, b"", fin=True)

    def take(self) -> bytes:
        return self._spdy.take()


def _status(exit_code: int) -> dict[str, object]:
    if exit_code == 0:
        return {"metadata": {}, "status": "Success"}
    return {
        "metadata": {},
        "status": "Failure",
        "message": f"command terminated with non-zero exit code: exit status {exit_code}",
        "reason": "NonZeroExitCode",
        "details": {"causes": [{"reason": "ExitCode", "message": str(exit_code)}]},
    }
