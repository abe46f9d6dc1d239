"""Some damaged states: the printed advice must lead to a healthy cluster with its data.

`make soak` combines each state with each command and each shape.
"""

import pytest

from tests.support.fake_machines.damage import play


@pytest.mark.parametrize("state", ["expired certificates", "an interrupted upgrade", "an edited unit"])
def test_the_advice_repairs_the_cluster(state: str) -> None:
    play("one machine", [([state], "check")], seed=0)
