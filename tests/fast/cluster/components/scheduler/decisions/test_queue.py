from k8sfromscratch.components.scheduler.decisions.queue import MAX_UNSCHEDULABLE_S, Queue
from k8sfromscratch.core.scheduling.pod import read_pod

FIT = frozenset({"NodeResourcesFit"})
TAINT = frozenset({"TaintToleration"})


def pod(name: str, priority: int = 0, uid: str = "", **spec):
    return read_pod(
        {
            "metadata": {"namespace": "d", "name": name, "uid": uid or name},
            "spec": {"containers": [], "priority": priority, **spec},
        }
    )


def names(queue: Queue, now: float) -> list[str]:
    found = []
    while (waiting := queue.pop(now)) is not None:
        found.append(waiting.pod.name)
    return found


def test_pods_are_ordered_by_priority_and_time() -> None:
    queue = Queue()
    for name, priority in (("a", 0), ("b", 5), ("c", 0), ("d", 5)):
        queue.add(pod(name, priority), 1.0)
    assert names(queue, 1.0) == ["b", "d", "a", "c"]


def test_an_unschedulable_pod_waits_for_a_relevant_change() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    queue.pop(0.0)
    queue.failed("d/a", TAINT, 0.0)
    queue.move("node-freed", 0.5)
    assert names(queue, 100.0) == []
    queue.move("node", 100.0)
    assert names(queue, 100.0) == ["a"]


def test_a_change_has_an_effect_after_the_backoff() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    queue.pop(0.0)
    queue.failed("d/a", FIT, 0.0)
    queue.move("node-freed", 0.2)
    assert names(queue, 0.5) == []
    assert queue.next_wake() == 1.0
    assert names(queue, 1.0) == ["a"]


def test_a_change_during_a_scheduling_attempt_is_not_lost() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    queue.pop(0.0)
    queue.move("node-freed", 0.1)
    queue.failed("d/a", FIT, 0.2)
    assert not queue.unschedulable
    assert names(queue, 2.0) == ["a"]


def test_unschedulable_pods_are_retried_after_five_minutes() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    queue.pop(0.0)
    queue.failed("d/a", FIT, 0.0)
    assert queue.next_wake() == MAX_UNSCHEDULABLE_S
    assert names(queue, MAX_UNSCHEDULABLE_S) == ["a"]


def test_backoff_doubles_up_to_ten_seconds() -> None:
    assert [Queue().backoff_s(n) for n in (1, 2, 3, 4, 5, 50)] == [1, 2, 4, 8, 10, 10]
    assert [Queue(3, 7).backoff_s(n) for n in (1, 2, 3)] == [3, 6, 7]


def test_pods_with_scheduling_gates_wait() -> None:
    queue = Queue()
    queue.add(pod("a", schedulingGates=[{"name": "g"}]), 0.0)
    queue.move("all", 1.0)
    assert names(queue, 1000.0) == []
    queue.add(pod("a"), 1000.0)
    assert names(queue, 1000.0) == ["a"]


def test_a_removed_pod_is_not_returned_but_its_successor_is() -> None:
    queue = Queue()
    queue.add(pod("a", uid="1"), 0.0)
    queue.remove("d/a")
    assert names(queue, 0.0) == []
    queue.add(pod("a", uid="2"), 0.0)
    assert names(queue, 0.0) == ["a"]


def test_counts_of_pending_pods() -> None:
    queue = Queue()
    for name in "abcd":
        queue.add(pod(name), 0.0)
    queue.pop(0.0)
    queue.pop(0.0)
    queue.failed("d/a", FIT, 0.0)
    queue.failed("d/b", frozenset(), 0.0)
    assert queue.pending() == {"active": 2, "backoff": 1, "unschedulable": 1, "gated": 0}


def test_a_pod_stays_in_the_queue_after_thousands_of_attempts() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    for attempt in range(2000):
        assert names(queue, attempt * 10.0) == ["a"]
        queue.failed("d/a", frozenset(), attempt * 10.0)


def test_namespaces_take_turns_within_a_priority() -> None:
    queue = Queue()
    for number in range(4):
        queue.add(pod(f"many-{number}"), 1.0)
    assert queue.pop(1.0).pod.name == "many-0"
    for name in ("few-0", "few-1"):
        queue.add(
            read_pod({"metadata": {"namespace": "other", "name": name, "uid": name}, "spec": {"containers": []}}), 2.0
        )
    queue.add(pod("urgent", 5), 2.0)
    assert names(queue, 2.0) == ["urgent", "many-1", "few-0", "many-2", "few-1", "many-3"]


def test_only_the_second_attempt_follows_the_change_of_a_node_at_once() -> None:
    queue = Queue()
    queue.add(pod("a"), 0.0)
    for wanted in (["a"], ["a"], []):
        assert names(queue, 0.0) == wanted
        queue.failed("d/a", TAINT, 0.0)
        queue.move("node", 0.0)
