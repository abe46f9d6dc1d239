"""Tests the server's HTTP/2 connection without a socket: streams, flow control, limits and the budget of bytes."""

import asyncio
import logging
from collections.abc import Callable

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.component_base.http import budget, http2_connection
from k8sfromscratch.component_base.http.shared import BODY_READ_S, IDLE_S, STALL_MAX_S
from k8sfromscratch.core.protocols.rpc import frames
from tests.support.cluster.component_base.http2_connection import LARGE, play
from tests.support.cluster.component_base.http2_peer import Http2Peer
from tests.support.effort import choose


@pytest.fixture(autouse=True)
def logs_no_error(caplog):
    yield
    assert [record.getMessage() for record in caplog.get_records("call") if record.levelno >= logging.ERROR] == []


def test_requests_are_answered_at_the_same_time_and_pings_too():
    async def story(site):
        peer = site.connect()
        slow = peer.request("POST", "/echo", {":authority": "h"}, end=False)
        peer.upload(slow, b"body")
        large, head = peer.request("GET", "/large"), peer.request("HEAD", "/large")
        peer.send(frames.PING, 0, 0, b"12345678")
        await asyncio.sleep(0.5)
        assert peer.pings == [b"12345678"] and not peer.answers[slow].statuses
        assert peer.answers[large].body == LARGE and peer.answers[large].has_ended
        assert (peer.answers[head].body, peer.answers[head].headers["content-length"]) == (b"", str(len(LARGE)))
        await asyncio.sleep(1)
        assert (peer.answers[slow].body, peer.answers[slow].headers["x-host"]) == (b"body", "h")
        assert all(peer.answers[each].has_ended and peer.answers[each].reset is None for each in (slow, large, head))

    play(story)


def test_a_watch_that_is_not_read_waits_alone_and_is_reset_much_later():
    async def story(site):
        peer = site.connect(window_bytes=2500)
        slow, read = peer.request("GET", "/watch"), peer.request("GET", "/watch")
        peer.grant(read, 2**24)
        await asyncio.sleep(20.5)
        assert (len(peer.answers[slow].body), len(peer.answers[read].body), site.produced) == (2500, 21_000, 3 + 21)
        peer.grant(slow, 1000)
        await asyncio.sleep(STALL_MAX_S)
        assert len(peer.answers[slow].body) == 3500 and peer.answers[slow].reset is None
        await asyncio.sleep(2)
        assert peer.answers[slow].reset and peer.answers[read].reset is None and site.open == 1

    play(story)


def test_streams_take_turns_on_a_slow_connection():
    async def story(site):
        peer = site.connect()
        peer.is_reading = False
        streams = [peer.request("GET", "/large"), peer.request("GET", "/large"), peer.request("GET", "/watch")]
        for _ in range(6):
            await asyncio.sleep(0.01)
            peer.connection.resume_writing()
        assert all(0 < len(peer.answers[each].body) < len(LARGE) / 2 for each in streams)
        peer.is_reading = True
        await asyncio.sleep(1)
        assert [peer.answers[each].body == LARGE for each in streams] == [True, True, False]

    play(story)


def test_a_canceled_or_broken_stream_ends_alone():
    async def story(site):
        peer = site.connect()
        canceled, broken, other = (peer.request("GET", path) for path in ("/watch", "/breaks", "/watch"))
        await asyncio.sleep(0.5)
        peer.cancel(canceled)
        await asyncio.sleep(1)
        assert (peer.answers[broken].reset, peer.answers[broken].has_ended) == (frames.INTERNAL_ERROR, False)
        assert site.open == 1 and len(peer.answers[other].body) == 2000

    play(story)


@pytest.mark.parametrize("headers", [{}, {"content-length": "150000"}], ids=["unknown size", "sized"])
def test_only_a_handler_that_reads_the_body_opens_the_window(headers):
    async def story(site):
        peer = site.connect()
        allowed, refused = (peer.request("POST", path, headers, end=False) for path in ("/echo?user=a", "/"))
        for stream in (allowed, refused):
            peer.upload(stream, LARGE[:65_535], end=False)
        await asyncio.sleep(0.5)
        assert not peer.answers[allowed].granted_bytes
        assert all(sum(site.shared.budgets[party].charged.sums.values()) > 65_535 for party in ("strangers", "users"))
        await asyncio.sleep(1)
        assert peer.answers[allowed].granted_bytes and site.shared.budgets["users"].reserved.sums["a"] >= 150_000
        answer = peer.answers[refused]
        assert (answer.statuses, answer.granted_bytes, answer.reset) == ([401], 0, None)
        peer.upload(allowed, LARGE[65_535:150_000])
        await asyncio.sleep(1)
        assert answer.reset == frames.NO_ERROR
        assert peer.answers[allowed].body == LARGE[:150_000]
        assert not any(each.reserved.sums or each.charged.sums for each in site.shared.budgets.values())

    play(story)


def test_data_beyond_the_window_resets_the_stream():
    async def story(site):
        peer = site.connect()
        peer.upload(stream := peer.request("POST", "/echo", end=False), LARGE[:65_536])
        await asyncio.sleep(2)
        assert (peer.answers[stream].reset, peer.answers[stream].statuses) == (frames.FLOW_CONTROL_ERROR, [])

    play(story)


@pytest.mark.parametrize(
    ("headers", "first", "rest", "statuses"),
    [
        ({"expect": "100-continue", "content-length": "5"}, 0, 5, [100, 200]),
        ({"expect": "100-continue", "content-length": "50000"}, 0, 50_000, [100, 200]),
        ({"expect": "100-continue", "content-length": "200001"}, 0, 0, [413]),
        ({}, 40_000, 160_001, [413]),
        ({"content-length": "5"}, 0, 4, [400]),
        ({"content-length": "0"}, 0, 1, [400]),
        ({"content-length": "50000"}, 0, 50_001, [400]),
        ({"connection": "upgrade"}, 0, 0, [400]),
        ({}, 1, None, [504]),
        ({}, 40_000, None, [504]),
    ],
)
def test_an_upload_gets_one_answer_and_the_next_request_follows(headers, first, rest, statuses):
    async def story(site):
        peer = site.connect()
        peer.upload(stream := peer.request("POST", "/echo", headers, end=False), LARGE[:first], end=False)
        await asyncio.sleep(2)
        if rest is not None:
            peer.upload(stream, LARGE[:rest])
        await asyncio.sleep(BODY_READ_S)
        following = peer.request("GET", "/echo")
        await asyncio.sleep(1)
        assert peer.answers[stream].statuses == statuses and peer.answers[stream].has_ended
        assert (peer.answers[following].statuses, peer.answers[following].body) == ([200], b"")

    play(story)


def test_uploads_of_one_connection_wait_for_room_in_the_budget(monkeypatch):
    monkeypatch.setattr(budget, "RESERVED_MAX_BYTES", 1_000_000)

    async def story(site):
        peer, size = site.connect(), {"content-length": "100000"}
        streams = [peer.request("POST", "/echo?user=a", size, end=False) for _ in range(10)]
        other = peer.request("POST", "/echo?user=b", size, end=False)
        await asyncio.sleep(2)
        assert peer.answers[other].granted_bytes
        for count in (4, 4, 2):
            granted = [each for each in streams if peer.answers[each].granted_bytes and not peer.answers[each].body]
            assert len(granted) == count
            for stream in granted:
                peer.upload(stream, LARGE[:100_000])
            await asyncio.sleep(0.1)
        assert all(peer.answers[each].body == LARGE[:100_000] for each in streams)

    play(story)


@pytest.mark.parametrize("kind", ["bodies", "responses", "heads"])
def test_strangers_lose_the_streams_that_exceed_their_budget(monkeypatch, kind):
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 1_000_000)

    async def story(site):
        user, stranger = site.connect(window_bytes=0), site.connect(window_bytes=0)
        watch = user.request("GET", "/watch?user=a")
        await asyncio.sleep(0.1)
        for _ in range(90):
            if kind == "bodies":
                stranger.upload(stranger.request("POST", "/echo", end=False), LARGE[:30_000], end=False)
            elif kind == "heads":
                stranger.request("POST", "/echo", {"long": "0" * 10_000}, end=False)
            else:
                stranger.request("GET", "/watch?size=30000")
            await asyncio.sleep(0.01)
        assert sum(answer.reset is not None for answer in stranger.answers.values()) > 55
        assert user.answers[watch].reset is None and not user.aborted and not stranger.aborted

    play(story)


def test_headers_above_the_announced_limit_fail_only_their_stream():
    async def story(site):
        peer = site.connect()
        value = "x" * peer.settings[frames.MAX_HEADER_LIST_SIZE]
        streams = [peer.request("GET", "/watch", headers) for headers in ({}, {"long": value, "a": "b"}, {"a": "b"})]
        await asyncio.sleep(0.5)
        assert [peer.answers[each].statuses for each in streams] == [[200], [431], [200]] and site.open == 2
        peer.request("GET", "/watch", {"long": 2 * value})
        assert peer.goaways and peer.closed

    play(story)


def test_streams_above_the_limit_are_refused():
    async def story(site):
        peer = site.connect(streams_max=2)
        streams = [peer.request("GET", "/watch") for _ in range(3)]
        await asyncio.sleep(0.5)
        assert [peer.answers[each].reset for each in streams] == [None, None, frames.REFUSED_STREAM] and site.open == 2

    play(story)


OVERHEAD: dict[str, Callable[[Http2Peer], None]] = {
    "early resets": lambda peer: peer.cancel(peer.request("GET", "/watch")),
    "pings": lambda peer: peer.send(frames.PING, 0, 0, bytes(8)),
    "settings": lambda peer: peer.send(frames.SETTINGS, 0, 0),
    "empty data": lambda peer: peer.send(frames.DATA, 0, 1),
}


@pytest.mark.parametrize("kind", OVERHEAD)
def test_frames_without_a_request_have_a_limited_rate(monkeypatch, kind):
    monkeypatch.setattr(http2_connection, "OVERHEAD_MAX", 10)

    async def story(site):
        peer = site.connect()
        peer.request("POST", "/echo", end=False)
        for _ in range(30):
            OVERHEAD[kind](peer)
            await asyncio.sleep(0.01)
        assert not peer.goaways
        for _ in range(11):
            OVERHEAD[kind](peer)
        assert peer.goaways[0][1] == frames.ENHANCE_YOUR_CALM and peer.closed

    play(story)


def test_watches_that_have_begun_can_be_canceled_at_any_rate(monkeypatch):
    monkeypatch.setattr(http2_connection, "OVERHEAD_MAX", 10)

    async def story(site):
        peer = site.connect()
        streams = [peer.request("GET", "/watch") for _ in range(50)]
        await asyncio.sleep(0.5)
        for stream in streams:
            peer.cancel(stream)
        assert not peer.goaways

    play(story)


def test_a_client_that_does_not_read_the_answers_to_its_pings_is_disconnected(monkeypatch):
    monkeypatch.setattr(http2_connection, "BACKLOG_MAX_BYTES", 100)

    async def story(site):
        peer = site.connect()
        peer.is_reading = False
        for _ in range(20):
            OVERHEAD["pings"](peer)
        assert peer.aborted and len(peer.pings) < 10

    play(story)


def test_a_header_block_has_a_limited_size():
    async def story(site):
        peer = site.connect()
        peer.send(frames.HEADERS, 0, 1)
        for count in range(13):
            assert not peer.closed and peer.connection.account.charged > count * 16_000
            peer.send(frames.CONTINUATION, 0, 1, bytes(16_000))
        assert peer.goaways == [(0, frames.ENHANCE_YOUR_CALM)] and peer.closed

    play(story)


def test_after_goaway_the_open_streams_end_and_new_ones_are_refused():
    async def story(site):
        peer = site.connect()
        running = peer.request("POST", "/echo", end=False)
        peer.connection.close_idle()
        late = peer.request("GET", "/echo")
        await asyncio.sleep(3)
        assert peer.goaways == [(running, frames.NO_ERROR)] and peer.answers[late].reset == frames.REFUSED_STREAM
        peer.upload(running, b"body")
        await asyncio.sleep(1.5)
        assert peer.answers[running].body == b"body" and not peer.closed
        await asyncio.sleep(1)
        assert peer.closed

    play(story)


def test_only_a_connection_without_streams_is_idle():
    async def story(site):
        idle, watching = site.connect(), site.connect()
        stream = idle.request("GET", "/echo")
        watching.request("GET", "/watch")
        await asyncio.sleep(IDLE_S + 2)
        assert idle.goaways == [(stream, frames.NO_ERROR)] and idle.closed and not watching.goaways

    play(story)


PAYLOAD = st.sampled_from([b"", bytes(4), b"\0\0\0\1", b"\x7f\xff\xff\xff", b"\0\4\0\0\0\0", b"\x82", bytes(16_000)])
FRAME = st.tuples(st.sampled_from([0, 0, 1, 2, 3, 4, 8, 9]), st.sampled_from([0, 1, 4, 5]), st.integers(0, 5), PAYLOAD)
REQUEST = st.tuples(st.sampled_from(["GET", "POST"]), st.sampled_from(["/echo", "/watch", "/large"]), st.booleans())


@settings(max_examples=choose(20, search=150))
@given(st.lists(FRAME | REQUEST | st.sampled_from(["wait", "pause", "resume", "stop"]), max_size=14))
def test_any_order_of_frames_leaves_nothing_behind(steps):
    async def story(site):
        peer = site.connect(window_bytes=70_000)
        for step in steps:
            if step == "wait":
                await asyncio.sleep(1.5)
            elif isinstance(step, str):
                connection = peer.connection
                {"pause": connection.pause_writing, "resume": connection.resume_writing}.get(
                    step, connection.close_idle
                )()
            elif len(step) == 3:
                peer.request(*step[:2], end=step[2])
            else:
                peer.send(*step)

    play(story)
