"""Balancer: selection of a server for a new connection, effects of health checks, and closed connections."""

import pytest

from k8sfromscratch.core.network.apiserver_balancer import (
    FAILED_CHECKS_MAX,
    Backend,
    CheckResult,
    State,
    find_lost_backends,
    order_backends,
    record_check,
    record_failed_connection,
)


def names(backends: list[Backend]) -> list[str]:
    return [backend.address for backend in backends]


def three(*states: State, connections: tuple[int, ...] = (0, 0, 0)) -> list[Backend]:
    return [Backend(name, state, used) for name, state, used in zip("abc", states, connections, strict=True)]


def test_equal_servers_are_used_in_turn() -> None:
    backends = three(State.READY, State.READY, State.UNKNOWN)
    assert [names(order_backends(backends, turn))[0] for turn in range(4)] == ["a", "b", "c", "a"]


def test_the_least_used_server_comes_first_and_unhealthy_ones_last() -> None:
    backends = three(State.READY, State.GONE, State.READY, connections=(5, 0, 2))
    assert names(order_backends(backends, 0)) == ["c", "a", "b"]
    assert names(order_backends(three(State.GONE, State.NOT_READY, State.GONE), 1)) == [
        "b",
        "c",
        "a",
    ], "without a healthy server, all are tried"


def test_one_failed_check_has_no_effect() -> None:
    backend = Backend("a", State.READY)
    for _ in range(FAILED_CHECKS_MAX * 2):
        assert [record_check(backend, CheckResult.NONE) for _ in range(FAILED_CHECKS_MAX - 1)] == [False] * (
            FAILED_CHECKS_MAX - 1
        )
        assert not record_check(backend, CheckResult.READY)
    assert backend.state is State.READY


def test_a_server_is_gone_after_two_failed_checks_until_it_responds() -> None:
    backend = Backend("a", State.READY)
    assert [record_check(backend, CheckResult.NONE) for _ in range(FAILED_CHECKS_MAX + 1)] == [False] * (
        FAILED_CHECKS_MAX - 1
    ) + [
        True,
        False,
    ]
    assert backend.state is State.GONE
    assert record_check(backend, CheckResult.NOT_READY) and not backend.is_available
    assert record_check(backend, CheckResult.READY) and backend.is_available


def test_a_server_is_gone_after_a_failed_connection_until_it_responds() -> None:
    backend = Backend("a", State.READY)
    assert record_failed_connection(backend) and not record_failed_connection(backend)
    assert not record_check(backend, CheckResult.NONE)
    assert record_check(backend, CheckResult.READY)


@pytest.mark.parametrize(
    ("states", "cut"),
    [
        ((State.READY, State.GONE, State.NOT_READY), ["b"]),
        ((State.NOT_READY, State.GONE, State.GONE), []),
        ((State.UNKNOWN, State.GONE, State.UNKNOWN), []),
        ((State.READY, State.NOT_READY, State.READY), []),
    ],
)
def test_connections_are_closed_only_if_another_server_is_ready(states: tuple[State, ...], cut: list[str]) -> None:
    assert names(find_lost_backends(three(*states, connections=(1, 1, 1)))) == cut
    assert find_lost_backends(three(*states)) == [], "there are no connections to close"


def test_no_connections_are_closed_if_all_servers_may_be_gone() -> None:
    backends = three(State.READY, State.READY, State.READY, connections=(1, 1, 1))
    for backend in backends:
        record_check(backend, CheckResult.NONE)
    assert record_check(backends[0], CheckResult.NONE) and find_lost_backends(backends) == []
    record_check(backends[1], CheckResult.READY)
    assert names(find_lost_backends(backends)) == ["a"]
