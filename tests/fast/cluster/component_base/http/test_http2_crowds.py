"""The limits that all HTTP/2 connections of a server share."""

import asyncio
import logging

import pytest

from k8sfromscratch.component_base.http import budget, http2_connection
from k8sfromscratch.core.protocols.rpc import frames
from tests.support.cluster.component_base.http2_connection import LARGE, Site, play


def test_all_connections_share_the_limits_for_new_and_idle_responders(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http2_connection, "SERVER_STARTING_MAX", 12)
    monkeypatch.setattr(http2_connection, "SERVER_IDLE_MAX", 5)

    async def story(site: Site) -> None:
        tasks, peers = len(asyncio.all_tasks()), [site.connect() for _ in range(3)]
        answers = [[peer.answers[peer.request("GET", "/")] for _ in range(10)] for peer in peers]
        await asyncio.sleep(1)
        assert [sum(answer.statuses == [401] for answer in each) for each in answers] == [10, 2, 1]
        assert answers[2][1].reset == frames.REFUSED_STREAM and len(asyncio.all_tasks()) == tasks + 5
        repeated = [peers[2].answers[peers[2].request("GET", "/")] for _ in range(9)]
        await asyncio.sleep(1)
        assert all(answer.statuses == [401] for answer in repeated)

    play(story)


def test_the_buffers_of_unfinished_uploads_count_and_evictions_do_not_fill_the_log(monkeypatch, caplog) -> None:
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 1_000_000)
    caplog.set_level(logging.INFO, budget.__name__)

    async def story(site: Site) -> None:
        for _ in range(10):
            peer = site.connect()
            peer.upload(peer.request("POST", "/echo", end=False), bytes(20_000), end=False)
        assert [peer.aborted for peer in site.peers] == [True] * 6 + [False] * 4
        assert len(caplog.records) == 1

    play(story)


def test_many_uploads_take_turns_and_a_small_request_does_not_wait() -> None:
    async def story(site: Site) -> None:
        peers, small = [site.connect() for _ in range(100)], site.connect()
        for peer in peers:
            peer.upload(peer.request("POST", "/echo", end=False), LARGE[:20_000])
        small.request("GET", "/")
        waiting = []
        for _ in range(4):
            waiting.append(sum(peer.paused for peer in peers))
            assert not small.paused
            await asyncio.sleep(0)
        assert 100 > waiting[0] > waiting[1] > waiting[3] == 0
        await asyncio.sleep(2)
        assert all(peer.answers[1].body == LARGE[:20_000] for peer in peers)

    play(story)


def test_while_many_connections_wait_each_begins_one_stream_at_a_time() -> None:
    async def story(site: Site) -> None:
        for peer in [site.connect() for _ in range(100)]:
            peer.upload(peer.request("POST", "/echo", end=False), LARGE[:20_000])
        late = site.connect()
        for expected in ([[401], []], [[401], [401]]):
            answers = [late.answers[late.request("GET", "/")] for _ in range(2)]
            await asyncio.sleep(2)
            assert [answer.statuses for answer in answers] == expected

    play(story)


@pytest.mark.parametrize("separator", "-&")
def test_each_parameter_of_a_blocked_request_counts(monkeypatch: pytest.MonkeyPatch, separator: str) -> None:
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 400_000)

    async def story(site: Site) -> None:
        peer = site.connect(window_bytes=0)
        for _ in range(10):
            peer.request("GET", "/watch?" + separator.join("b" * 340))
        await asyncio.sleep(1)
        assert site.open == 10 if separator == "-" else site.open < 5

    play(story)
