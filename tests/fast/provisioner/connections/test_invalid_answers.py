"""A worker can print anything. No call of `Remote` ends with a traceback because of that."""

import io
from collections.abc import Callable
from contextlib import suppress
from types import SimpleNamespace

import pytest

from k8sfromscratch.provisioning.connections.remote import Check, Remote
from k8sfromscratch.provisioning.connections.shell import Result, Shell
from k8sfromscratch.provisioning.errors import StepFailed

ANSWERS = (
    *("", "text", "1", "null", "[[1]]", '{"a": 1}', "held", "@@@ a\n!"),
    'uid=0\n{"release": {"current": {"version": "x", "data_format": 1, "identity": ""}}}',
)
CALLS: dict[str, Callable[[Remote], object]] = {
    "lock": lambda remote: remote.lock(""),
    "facts": lambda remote: remote.read_facts([]),
    "installation": lambda remote: (found := remote.read_installation().release.current) and found.minor,
    "survey": lambda remote: remote.survey("", [], asks_server=False),
    "ports": lambda remote: remote.probe_ports(["192.0.2.1"], [1], 1),
    "diagnostics": Remote.read_diagnostics,
    "health": lambda remote: remote.test_health([Check("a", "b")])[0],
    "release": Remote.read_release,
    "undo": Remote.undo,
    "room": Remote.read_free_bytes,
    "examination": lambda remote: remote.examine({}, [], {}),
    "clues": lambda remote: remote.read_clues([]),
    "sizes": lambda remote: remote.measure_volumes(["db"]),
    "download": lambda remote: remote.download_volume("db", io.BytesIO()),
    "entries": lambda remote: remote.list_volume_entries("db", is_uploaded=False),
    "blocks": lambda remote: remote.read_volume_blocks("db", [("a", 0)]),
}


def connect(answer: str) -> Remote:
    answers = iter([answer] * 5)
    connection = SimpleNamespace(run=lambda *_: Result(True, next(answers, ":end"), ""), local_process=None)
    return Remote(Shell("worker-1", connection, 1))


@pytest.mark.parametrize("call", CALLS)
def test_an_invalid_answer_is_an_ordinary_failure(call: str) -> None:
    for answer in ANSWERS:
        with suppress(StepFailed):
            CALLS[call](connect(answer))


def test_a_part_of_a_bug_report_stays_in_the_folder_of_its_machine() -> None:
    answer = "".join(f"@@@ {name}\n\n" for name in ("logs/kubelet.log", "../master-1/system.txt", "/system.txt"))
    assert list(connect(answer).read_diagnostics()) == ["logs/kubelet.log"]
