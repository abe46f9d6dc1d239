"""Each command in each damaged state of each shape. The printed advice must lead to a healthy cluster with its data."""

import pytest

from tests.runners.damage import play_random
from tests.support.fake_machines.damage import SHAPES, STATES, play
from tests.support.fake_machines.operator import COMMANDS

CASES = [
    (shape, state)
    for shape in SHAPES
    for state in STATES
    # Other shapes lack these machines, or have the state under another name.
    if not (shape == "one machine" and ("worker" in state or "missed" in state))
    if shape == "three masters" or state != "a lost quorum"
]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("shape", "state"), CASES)
def test_the_advice_repairs_the_cluster(shape: str, state: str, command: str) -> None:
    play(shape, [([state], command)], seed=(shape, state, command))


@pytest.mark.parametrize(
    ("states", "command"),
    [
        (["the first master is off", "expired certificates", "etcd is full of objects"], "change_a_flag"),
        (["expired certificates", "etcd is full of history"], "upgrade"),
        (["a lost quorum", "a wrong clock"], "upgrade"),
    ],
)
def test_one_damage_hides_another(states: list[str], command: str) -> None:
    play("three masters", [(states, command)], seed=0)


@pytest.mark.parametrize("seed", [1032, 1671, 2052, 4614])
def test_random_sequences_that_have_found_faults(seed: int) -> None:
    play_random(seed)
