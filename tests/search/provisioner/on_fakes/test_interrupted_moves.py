"""The fast tests of interrupted moves, also with a failure at each call."""

import pytest

from tests.support.fake_machines import interruptions
from tests.support.provisioner.on_fakes.interrupted_moves import (
    site,
    test_a_copy_that_cannot_be_compared_needs_the_consent_of_the_user,
    test_a_pod_may_write_after_each_step_of_a_move,
    test_a_volume_survives_the_loss_of_its_target_during_the_move,
    test_rows_that_follow_an_interrupted_move_survive,
    test_volumes_stay_together_if_their_node_returns_after_an_interrupted_move,
)

__all__ = [
    "site",
    "test_a_copy_that_cannot_be_compared_needs_the_consent_of_the_user",
    "test_a_pod_may_write_after_each_step_of_a_move",
    "test_a_volume_survives_the_loss_of_its_target_during_the_move",
    "test_rows_that_follow_an_interrupted_move_survive",
    "test_volumes_stay_together_if_their_node_returns_after_an_interrupted_move",
]


@pytest.fixture
def interrupt() -> interruptions.Interrupt:
    return interruptions.interrupt
