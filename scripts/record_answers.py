"""Sends the recorded requests to upstream's kube-apiserver and saves its responses.

conda-forge packages the binary:

    micromamba create --prefix DIRECTORY --channel conda-forge kubernetes-server=1.34.3
    KFS_UPSTREAM_APISERVER=DIRECTORY/bin/kube-apiserver python scripts/record_answers.py [THEME …]

`answers/THEME.json` contains one line for each step.
"""

import asyncio
import sys
import tempfile
from functools import partial
from pathlib import Path

import orjson

from tests.support.recorded import corpus
from tests.support.recorded.corpus import HttpRequest
from tests.support.recorded.facts import Facts
from tests.support.recorded.player import play
from tests.support.recorded.upstream import ANSWER_S, run_upstream, send

HERE = Path(__file__).resolve().parents[1] / "tests/support/recorded/data"


def main(themes: list[str]) -> None:
    scenarios = [one for one in corpus.load(HERE / "requests") if not themes or one.theme in themes]
    plugins = f"--enable-admission-plugins={','.join(corpus.PLUGINS)}"
    with tempfile.TemporaryDirectory() as directory, run_upstream(Path(directory), plugins) as port:
        answers: dict[str, dict[str, dict[str, Facts]]] = {}
        for scenario in scenarios:
            answers.setdefault(scenario.theme, {})[scenario.name] = asyncio.run(play(scenario, partial(_send, port)))
    for theme, recorded in answers.items():
        (HERE / "answers" / f"{theme}.json").write_text(_lines(recorded))
        print(f"{theme}: {sum(map(len, recorded.values()))} answers")


async def _send(port: int, request: HttpRequest) -> tuple[int, str, bytes]:
    try:
        return await asyncio.to_thread(send, port, request)
    except TimeoutError as error:
        raise SystemExit(f"{request.method} {request.target}: no response within {ANSWER_S:.0f} s") from error


def _lines(recorded: dict[str, dict[str, Facts]]) -> str:
    """Formats the responses as JSON with one line for each step, so that a new recording has a readable diff."""
    parts = []
    for scenario, steps in recorded.items():
        listed = ",\n".join(f"  {_json(name)}: {_json(one)}" for name, one in steps.items())
        parts.append(f"{_json(scenario)}: {{\n{listed}\n}}")
    return "{\n" + ",\n".join(parts) + "\n}\n"


def _json(value: object) -> str:
    return orjson.dumps(value).decode()


if __name__ == "__main__":
    main(sys.argv[1:])
