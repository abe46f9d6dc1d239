from random import Random

import pytest

from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults, choose_request_faults

NONE = Faults(
    conflicts=0, rejected_requests=0, lost_answers=0, delay_max_s=0, broken_watches=0, expired_watches=0
)  # fmt: skip


def test_without_shares_a_request_has_no_faults() -> None:
    for verb in ("get", "watch", "update"):
        chosen = choose_request_faults(NONE, verb, Random(1).random)
        assert (chosen.delay_s, chosen.has_conflict, chosen.is_expired) == (0, False, False)
        assert chosen.rejection is None and chosen.lost_answer is None


def test_faults_affect_the_verbs_for_which_they_exist() -> None:
    always = Faults(conflicts=1, lost_answers=1, expired_watches=1)
    chosen = {
        verb: choose_request_faults(always, verb, Random(1).random) for verb in ("get", "watch", "create", "update")
    }
    assert {verb for verb, faults in chosen.items() if faults.has_conflict} == {"update"}
    assert {verb for verb, faults in chosen.items() if faults.lost_answer is not None} == {"create", "update"}
    assert {verb for verb, faults in chosen.items() if faults.is_expired} == {"watch"}


def test_restarts_affect_all_requests_and_slow_webhooks_only_writes() -> None:
    always = Faults(restarts=1, slow_webhooks=1)
    get, update = (choose_request_faults(always, verb, Random(1).random) for verb in ("get", "update"))
    assert get.is_restart and update.is_restart
    assert get.webhook_delay_s == 0 < update.webhook_delay_s <= 10


def test_a_share_of_requests_is_rejected() -> None:
    faults, random = Faults(rejected_requests=0.25), Random(1).random
    chosen = [choose_request_faults(faults, "get", random).rejection for _ in range(1000)]
    rejections = [rejection for rejection in chosen if rejection is not None]
    assert 200 < len(rejections) < 300
    assert {rejection.http_code for rejection in rejections} == {429, 500, 503}


@pytest.mark.parametrize("share", [{"conflicts": 1.5}, {"lost_answers": -0.1}, {"delay_max_s": -1}])
def test_impossible_shares_are_rejected(share: dict[str, float]) -> None:
    with pytest.raises(ValueError, match=next(iter(share))):
        Faults(**share)
