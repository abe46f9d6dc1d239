"""The sentences in the status of a ServiceSLA."""

import pytest

from k8sfromscratch.components.controller_manager.decisions.sla.report import format_window


@pytest.mark.parametrize(
    ("window_s", "text"), [(600, "10m"), (1800, "30m"), (3600, "1h"), (5400, "1h30m"), (36_000, "10h"), (300, "5m")]
)
def test_a_window_is_written_as_in_the_spec(window_s: float, text: str) -> None:
    assert format_window(window_s) == text
