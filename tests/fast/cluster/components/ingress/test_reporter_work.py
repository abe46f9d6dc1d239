"""The reporter's work grows in proportion to the problems of an Ingress."""

from unittest.mock import Mock, patch

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.ingress.decisions.ingresses.routes import Problem
from k8sfromscratch.components.ingress.reporter import IngressReporter


def test_a_known_problem_is_compared_once_and_not_reported_again() -> None:
    known, problems = ([Problem("Invalid", str(number)) for number in range(count)] for count in (50, 51))
    reporter, recorder = IngressReporter(Env()), Mock()
    reporter.publish([{"metadata": {"name": "a", "uid": "u", "generation": 1}}], {"a": problems}, None)
    with patch.object(Problem, "__eq__", autospec=True, side_effect=Problem.__eq__) as compared:
        reporter._emit(recorder, {"u": (1, known)})
    assert (compared.call_count, recorder.event.call_count) == (50, 1)
