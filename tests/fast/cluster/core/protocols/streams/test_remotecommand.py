"""Translation between WebSocket channels and SPDY streams. This project's SPDY server has the role of the kubelet."""

import base64
import random

import pytest
from wsproto.frame_protocol import FrameProtocol, Opcode

from k8sfromscratch.core.protocols.streams.remotecommand import (
    CLOSE,
    ERROR,
    RESIZE,
    STDERR,
    STDIN,
    STDOUT,
    RequestedStreams,
    Translator,
)
from k8sfromscratch.core.protocols.streams.spdy import Data, Opened, Reset, SpdyConnection, SpdyError

STATUS = b'{"status":"Success"}'


class Story:
    def __init__(
        self,
        *,
        stdin: bool = True,
        stdout: bool = True,
        stderr: bool = True,
        tty: bool = False,
        protocol: str = "v5.channel.k8s.io",
    ) -> None:
        self.translator = Translator(RequestedStreams(stdin, stdout, stderr, tty), protocol)
        self.runtime = SpdyConnection(client=False)
        self.client = FrameProtocol(client=True, extensions=[])
        opened = self.runtime.receive(self.translator.to_kubelet())
        self.streams = {event.headers["streamtype"]: event.stream for event in opened if isinstance(event, Opened)}

    def take_streams(self) -> None:
        for stream in self.streams.values():
            self.runtime.reply(stream)
        self.from_runtime()

    def from_runtime(self) -> None:
        self.translator.from_kubelet(self.runtime.take())

    def say(self, stream: str, data: bytes, *, fin: bool = False) -> None:
        self.runtime.send(self.streams[stream], data, fin=fin)
        self.from_runtime()

    def client_sends(self, *parts: bytes) -> list[object]:
        """Sends data from the client and returns what the kubelet receives."""
        for part in parts:
            self.translator.from_client(bytes(self.client.send_data(part)))
        return list(self.runtime.receive(self.translator.to_kubelet()))

    def client_hears(self) -> list[object]:
        """Returns what the client receives: (channel, data), or "closed"."""
        self.client.receive_bytes(self.translator.to_client())
        frames = list(self.client.received_frames())
        return ["closed" if f.opcode is Opcode.CLOSE else (f.payload[0], bytes(f.payload[1:])) for f in frames]


def test_requested_streams_are_opened_in_order() -> None:
    assert list(Story().streams) == ["error", "stdin", "stdout", "stderr"]
    assert list(Story(stdin=False, stderr=False).streams) == ["error", "stdout"]
    assert list(Story(tty=True).streams) == ["error", "stdin", "stdout", "resize"]


def test_the_translator_is_ready_after_all_streams_were_accepted() -> None:
    """The runtime drops data for a stream that it has not accepted yet."""
    story = Story()
    for stream in list(story.streams.values())[:-1]:
        story.runtime.reply(stream)
    story.from_runtime()
    assert not story.translator.ready and story.client_hears() == []
    story.runtime.reply(story.streams["stderr"])
    story.from_runtime()
    assert story.translator.ready and story.client_hears() == [(STDOUT, b"")]


def test_a_command_with_input_and_output() -> None:
    story = Story()
    story.take_streams()
    story.client_hears()
    assert story.client_sends(bytes([STDIN]) + b"in") == [Data(story.streams["stdin"], b"in", False)]
    assert story.client_sends(bytes([CLOSE, STDIN])) == [Data(story.streams["stdin"], b"", True)]
    story.say("stdout", b"out")
    story.say("stderr", b"err", fin=True)
    story.say("error", STATUS, fin=True)
    assert story.client_hears() == [(STDOUT, b"out"), (STDERR, b"err"), (ERROR, STATUS)]
    assert not story.translator.done
    story.say("stdout", b"", fin=True)
    assert story.client_hears() == ["closed"] and story.translator.done


def test_reset_streams_count_as_ended() -> None:
    """Runtimes reset all remaining streams when they close the connection."""
    story = Story(stdin=False, stderr=False)
    story.take_streams()
    story.say("error", STATUS)
    for stream in story.streams.values():
        story.runtime.reset(stream, 5)
    story.from_runtime()
    assert story.translator.done
    assert story.client_hears() == [(STDOUT, b""), (ERROR, STATUS), "closed"]


def test_the_client_gets_a_status_if_the_kubelet_disconnects() -> None:
    story = Story()
    story.take_streams()
    story.client_hears()
    story.say("stdout", b"half")
    story.translator.handle_kubelet_disconnect(b'{"status":"Failure"}')
    assert story.client_hears() == [(STDOUT, b"half"), (ERROR, b'{"status":"Failure"}'), "closed"]


def test_a_disconnect_after_the_final_status_is_no_error() -> None:
    story = Story()
    story.take_streams()
    story.say("error", STATUS)
    story.translator.handle_kubelet_disconnect(b"not needed")
    assert story.client_hears()[-2:] == [(ERROR, STATUS), "closed"]


def test_terminal_sizes() -> None:
    story = Story(tty=True)
    story.take_streams()
    size = b'{"Width":80,"Height":24}'
    assert story.client_sends(bytes([RESIZE]) + size) == [Data(story.streams["resize"], size, False)]


@pytest.mark.parametrize(
    "message",
    [b"", bytes([STDOUT]) + b"x", bytes([9]) + b"x", bytes([CLOSE]), bytes([CLOSE, 9]), bytes([RESIZE]) + b"{}"],
)
def test_invalid_messages_of_a_client_are_ignored(message: bytes) -> None:
    story = Story()
    story.take_streams()
    assert story.client_sends(message) == []


def test_only_v5_supports_half_close() -> None:
    story = Story(protocol="v4.channel.k8s.io")
    story.take_streams()
    assert story.client_sends(bytes([CLOSE, STDIN])) == []


def test_the_translation_ends_when_the_client_closes() -> None:
    story = Story()
    story.take_streams()
    story.translator.from_client(bytes(story.client.close(1000)))
    assert story.translator.done


def test_streams_that_the_kubelet_opens_are_rejected() -> None:
    story = Story()
    stream = story.runtime.open({"streamtype": "surprise"})
    story.from_runtime()
    assert story.runtime.receive(story.translator.to_kubelet()) == [Reset(stream, 3)]


def test_invalid_spdy_data_raises_an_error() -> None:
    with pytest.raises(SpdyError):
        Story().translator.from_kubelet(b"\xff" * 64)


@pytest.mark.parametrize("protocol", ["channel.k8s.io", ""])
def test_protocols_before_v4_have_messages_instead_of_a_status(protocol: str) -> None:
    for status, expected in (
        (STATUS, []),
        (b'{"status":"Failure","message":"exit code 3"}', [(ERROR, b"exit code 3")]),
    ):
        story = Story(stdin=False, stderr=False, protocol=protocol)
        story.take_streams()
        story.say("stdout", b"out", fin=True)
        story.say("error", status[:9])
        story.say("error", status[9:], fin=True)
        assert story.client_hears() == [(STDOUT, b""), (STDOUT, b"out"), *expected, "closed"]


@pytest.mark.parametrize("protocol", ["base64.channel.k8s.io", "v4.base64.channel.k8s.io"])
def test_base64_protocols(protocol: str) -> None:
    story = Story(protocol=protocol)
    story.take_streams()
    assert story.client_sends(b"0" + base64.b64encode(b"in")) == [Data(story.streams["stdin"], b"in", False)]
    assert story.client_sends(b"0no base64!") == []
    story.say("stdout", b"out")
    story.client.receive_bytes(story.translator.to_client())
    frames = [(frame.opcode, frame.payload) for frame in story.client.received_frames()]
    assert frames == [(Opcode.TEXT, "1"), (Opcode.TEXT, "1" + base64.b64encode(b"out").decode())]


@pytest.mark.parametrize("fragment_bytes", [2**22, 50_001])
@pytest.mark.parametrize("protocol", ["v5.channel.k8s.io", "v4.base64.channel.k8s.io"])
def test_a_large_message_is_passed_on_in_pieces(protocol: str, fragment_bytes: int) -> None:
    story = Story(protocol=protocol)
    story.take_streams()
    data = random.Random(1).randbytes(2**21 + 1)
    message = "0" + base64.b64encode(data).decode() if "base64" in protocol else bytes([STDIN]) + data
    wire = b"".join(
        story.client.send_data(message[start : start + fragment_bytes], fin=start + fragment_bytes >= len(message))
        for start in range(0, len(message), fragment_bytes)
    )
    received = bytearray()
    for start in range(0, len(wire), 10_007):
        story.translator.from_client(wire[start : start + 10_007])
        assert story.translator.client.unfinished_bytes < 100_000
        for event in story.runtime.receive(story.translator.to_kubelet()):
            assert isinstance(event, Data) and event.stream == story.streams["stdin"]
            received += event.data
    assert received == data
    assert not story.translator.done
