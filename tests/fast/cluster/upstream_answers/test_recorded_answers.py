"""Compares our responses with those of upstream's kube-apiserver. Each scenario has a new apiserver, and each
difference must be in deviations.yaml.
"""

from collections.abc import Mapping
from functools import cache

import orjson
import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.bare_apiserver import omit_default_objects
from tests.support.faults.virtual import run_virtual
from tests.support.recorded import corpus, page
from tests.support.recorded.corpus import HttpRequest, Scenario
from tests.support.recorded.deviations import Deviations
from tests.support.recorded.facts import Facts
from tests.support.recorded.player import play

SCENARIOS = {scenario.id: scenario for scenario in corpus.load(page.RECORDED / "requests")}
REQUESTS_MIN = 1000

_NEED_DEFAULT_OBJECTS = ("access/", "paths_and_nulls/watch-paths", "statuses/api-service-", "statuses/flow-schema-")
"""Prefixes of the scenarios that need the default roles, APIServices or flow schemas."""
_KEY = pki.make_key()
_USERS = {
    f"{name}-token": UserInfo(name, (*groups, "system:authenticated"), name) for name, groups in corpus.USERS.items()
}
_DEVIATIONS = Deviations.load(page.RECORDED / "deviations.yaml")


@cache
def recorded(theme: str) -> Mapping[str, Mapping[str, Facts]]:
    return orjson.loads((page.RECORDED / "answers" / f"{theme}.json").read_bytes())


@cache
def unexplained(scenario_id: str) -> list[str]:
    """Returns `step: difference` for each difference that no row explains."""
    scenario = SCENARIOS[scenario_id]
    answers = recorded(scenario.theme).get(scenario.name, {})
    found = []
    for step, ours in _replayed(scenario).items():
        if step not in answers:
            found.append(f"{step}: never recorded")
            continue
        found += [
            f"{step}: {difference}"
            for difference in _DEVIATIONS.unexplained(f"{scenario_id}/{step}", answers[step], ours)
        ]
    return found


def _replayed(scenario: Scenario) -> dict[str, Facts]:
    answers: dict[str, Facts] = {}

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        server = embedded(storage, env, signing_key=_KEY, tokens=_USERS, admission_plugins=corpus.PLUGINS)
        if not scenario.id.startswith(_NEED_DEFAULT_OBJECTS):
            omit_default_objects(server)
        await server.start()

        async def send(request: HttpRequest) -> tuple[int, str, bytes]:
            # Authorization and admission use caches. Over a network, they would be up to date before the next request.
            await server.feed.caught_up()
            raw_path, path, query = http_head.target(request.target.encode())
            headers = {name.lower(): value for name, value in request.headers.items()}
            response = await server.handle(
                Request(request.method, path, query, headers, request.body, raw_path=raw_path)
            )
            assert isinstance(response, Response)
            body = (
                response.body
                if isinstance(response.body, bytes)
                else b"".join([chunk async for chunk in response.body])
            )
            return response.status, response.content_type, b"" if request.method == "HEAD" else body

        try:
            answers.update(await play(scenario, send))
        finally:
            await server.stop()
            await storage.close()

    run_virtual(main)
    return answers


@pytest.mark.parametrize("scenario_id", sorted(SCENARIOS))
def test_responses_match_upstreams(scenario_id: str) -> None:
    assert unexplained(scenario_id) == []


def test_no_deviation_is_out_of_date() -> None:
    for scenario_id in SCENARIOS:
        unexplained(scenario_id)
    assert _DEVIATIONS.stale() == []


def test_the_corpus_and_the_recorded_responses_match() -> None:
    asked = {(one.theme, one.name, step.name) for one in SCENARIOS.values() for step in one.steps}
    themes = [path.stem for path in (page.RECORDED / "answers").glob("*.json")]
    answered = {
        (theme, scenario, step) for theme in themes for scenario, steps in recorded(theme).items() for step in steps
    }
    assert asked == answered
    assert len(asked) >= REQUESTS_MIN


def test_the_page_is_up_to_date() -> None:
    written = page.page(list(SCENARIOS.values()), Deviations.load(page.RECORDED / "deviations.yaml"))
    assert page.PAGE.read_text() == written, "run python -m tests.support.recorded.page"
