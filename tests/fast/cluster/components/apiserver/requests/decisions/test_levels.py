"""Priority levels: shares, borrowed seats and queues. No seat is lost, and every request runs in the end."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.apiserver.requests.decisions.levels import Levels
from k8sfromscratch.components.apiserver.requests.decisions.queues import Ticket, hand

QUEUES = {"type": "Queue", "queuing": {"queues": 8, "handSize": 2, "queueLengthLimit": 3}}


def level(name: str, shares: int, lendable: int = 0, **limited: Any) -> dict[str, Any]:
    settings = {"nominalConcurrencyShares": shares, "lendablePercent": lendable, "limitResponse": QUEUES, **limited}
    return {"metadata": {"name": name, "uid": name}, "spec": {"type": "Limited", "limited": settings}}


EXEMPT = {"metadata": {"name": "exempt"}, "spec": {"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0}}}


def create_levels(limit: int, *objects: dict[str, Any]) -> Levels:
    levels = Levels(limit)
    levels.configure(objects)
    return levels


def admit(levels: Levels, name: str, flow: str = "", seats: int = 1) -> Ticket | None:
    return levels.admit(levels.by_name[name], "schema", flow, seats)


def run(levels: Levels, name: str, count: int, **more: Any) -> list[Ticket]:
    tickets = [admit(levels, name, **more) for _ in range(count)]
    assert all(ticket is not None and ticket.is_running for ticket in tickets)
    return tickets


def test_shares_become_seats() -> None:
    levels = create_levels(100, level("a", 30, 50), level("b", 10, borrowingLimitPercent=20), EXEMPT)
    a, b, exempt = levels.by_name.values()
    assert (a.nominal, a.minimum, a.maximum) == (75, 37, 100)
    assert (b.nominal, b.minimum, b.maximum) == (25, 25, 30)
    assert exempt.is_exempt


def test_a_level_borrows_what_another_lends() -> None:
    levels = create_levels(100, level("a", 50, 40), level("b", 50))
    run(levels, "b", 70)
    assert not admit(levels, "b").is_running
    held = run(levels, "a", 30)
    wanted = [admit(levels, "a", str(number)) for number in range(3)]
    assert not any(ticket is None or ticket.is_running for ticket in wanted)
    assert levels.finish(held[0]) == [wanted[0]]


def test_a_freed_seat_goes_to_the_level_below_its_share() -> None:
    levels = create_levels(10, level("a", 50, 100), level("b", 50, 100))
    held = run(levels, "a", 10)
    a, b = admit(levels, "a"), admit(levels, "b")
    assert levels.finish(held[0]) == [b]
    assert levels.finish(held[1]) == [a]


def test_exempt_requests_always_run() -> None:
    levels = create_levels(2, level("a", 1), EXEMPT)
    run(levels, "a", 2)
    run(levels, "exempt", 100)


def test_full_queues_and_levels_without_queues_reject() -> None:
    levels = create_levels(2, level("a", 1), level("b", 1, limitResponse={"type": "Reject"}))
    held = run(levels, "a", 1)
    waiting = [ticket for _ in range(10) if (ticket := admit(levels, "a", "noisy")) is not None]
    assert len(waiting) == 6, "a flow has two queues with three places each"
    assert admit(levels, "a", "quiet") is not None
    run(levels, "b", 1)
    assert admit(levels, "b") is None
    assert levels.finish(held[0]) == [waiting[0]]


def test_a_busy_flow_does_not_delay_others() -> None:
    levels = create_levels(1, level("a", 1))
    (running,) = run(levels, "a", 1)
    noisy = [admit(levels, "a", "noisy") for _ in range(6)]
    quiet = admit(levels, "a", "quiet")
    started = []
    for _ in range(3):
        (running,) = levels.finish(running, 0.1)
        started.append(running)
    assert quiet in started and noisy[5] not in started


def test_a_flow_with_long_requests_gets_fewer_of_them() -> None:
    levels = create_levels(1, level("a", 1, limitResponse={"type": "Queue", "queuing": {"queues": 2, "handSize": 1}}))
    flows = {index: next(str(n) for n in range(99) if hand("schema", str(n), 2, 1) == (index,)) for index in (0, 1)}
    (running,) = run(levels, "a", 1)
    of = {id(admit(levels, "a", flows[index])): index for _ in range(20) for index in (0, 1)}
    served = []
    for _ in range(12):
        slow = of.get(id(running)) == 0
        (running,) = levels.finish(running, 1.0 if slow else 0.1)
        served.append(of[id(running)])
    assert served.count(0) < 4


def test_a_request_that_needs_several_seats_keeps_its_place() -> None:
    levels = create_levels(4, level("a", 1))
    held = run(levels, "a", 3)
    wide, narrow = admit(levels, "a", "x", 3), admit(levels, "a", "x")
    assert levels.finish(held[0]) == []
    assert levels.finish(held[1]) == [wide]
    assert levels.finish(held[2]) == [narrow]


def test_a_change_of_the_configuration_keeps_requests() -> None:
    levels = create_levels(4, level("old", 1), level("new", 1))
    running = run(levels, "old", 2)
    waiting = [admit(levels, "old") for _ in range(2)]
    assert levels.configure([level("new", 1)]) == []
    assert [started for ticket in running for started in levels.finish(ticket)] == waiting
    for ticket in waiting:
        levels.finish(ticket)
    levels.configure([level("new", 1)])
    assert list(levels.by_name) == ["new"]


@given(st.lists(st.tuples(st.sampled_from("abf"), st.integers(0, 3), st.integers(1, 4)), max_size=200), st.randoms())
def test_every_request_runs_in_the_end(steps: list[tuple[str, int, int]], random: Any) -> None:
    levels = create_levels(6, level("a", 2, 50), level("b", 1, 100), level("f", 3))
    running: list[Ticket] = []
    waiting: list[Ticket] = []
    for name, flow, seats in steps:
        ticket = admit(levels, name, str(flow), seats)
        if ticket is not None:
            (running if ticket.is_running else waiting).append(ticket)
        if waiting and random.random() < 0.1:
            started = levels.give_up(waiting.pop(random.randrange(len(waiting))))
        elif running and random.random() < 0.4:
            started = levels.finish(running.pop(random.randrange(len(running))), random.random())
        else:
            started = []
        running += started
        waiting = [each for each in waiting if each not in started]
        assert levels._borrowed == sum(each.borrowed for each in levels.by_name.values())
    while running:
        started = levels.finish(running.pop())
        running += started
        waiting = [each for each in waiting if each not in started]
    assert waiting == [] and all(each.seats == each.queues.waiting == 0 for each in levels.by_name.values())


def test_the_queues_of_a_hand_differ() -> None:
    hands = {hand("schema", str(number), 64, 6) for number in range(200)}
    assert all(len(set(each)) == 6 for each in hands) and len(hands) == 200
    assert {index for each in hands for index in each} == set(range(64))
