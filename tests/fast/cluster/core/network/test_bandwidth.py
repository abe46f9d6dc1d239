"""The annotations with which a pod limits its bandwidth."""

import pytest

from k8sfromscratch.core.network.bandwidth import read_bandwidth


def test_only_a_direction_with_an_annotation_gets_a_limit() -> None:
    assert read_bandwidth({"other": "1M"}) == {}
    limits = {"egressRate": 1_500_000, "egressBurst": 2**32 - 1}
    assert read_bandwidth({"kubernetes.io/egress-bandwidth": "1.5M"}) == {"bandwidth": limits}


@pytest.mark.parametrize("rate", ["", "fast", "999", "-1M", "2P"])
def test_an_invalid_rate_is_rejected(rate: str) -> None:
    with pytest.raises(ValueError, match="ingress-bandwidth"):
        read_bandwidth({"kubernetes.io/ingress-bandwidth": rate})
