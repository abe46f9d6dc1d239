"""Objects with one wrong field. Our apiserver rejects the same ones as kube-apiserver 1.34.3, for the same fields."""

import orjson
import pytest

from tests.support.cluster.upstream_answers.generated_objects import Api, RejectedError, play
from tests.support.recorded.deviations import Deviations
from tests.support.recorded.generated import path_of
from tests.support.recorded.mutations import ACCEPTED, DEVIATIONS, VERDICTS, digest, list_mutations, read_verdict

_DEVIATIONS = Deviations.load(DEVIATIONS)


def unexplained() -> list[str]:
    mutations, recorded, found = list_mutations(), orjson.loads(VERDICTS.read_bytes()), list[str]()
    assert recorded["digest"] == digest(mutations), "run scripts/record_mutations.py"

    async def test(api: Api) -> None:
        for kind, name, sent in mutations:
            try:
                await api.send("POST", path_of(kind), sent, dryRun="All")
                ours = ACCEPTED
            except RejectedError as error:
                ours = read_verdict(error.args[0], orjson.loads(error.args[1]))
            theirs = recorded.get(name, ACCEPTED)
            if theirs[0] != ours[0]:
                differences = [f"code {theirs[0]} → {ours[0]}"]
            else:
                differences = [f"-{cause}" for cause in theirs if cause not in ours]
                differences += [f"+{cause}" for cause in ours if cause not in theirs]
            found.extend(f"{name}: {each}" for each in differences if not _DEVIATIONS.explains(name, each))

    play(test)
    return found


@pytest.mark.timeout(600)
def test_verdicts_match_upstreams_and_no_deviation_is_out_of_date() -> None:
    assert unexplained() == []
    assert _DEVIATIONS.stale() == []
