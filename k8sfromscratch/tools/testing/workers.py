"""Refuses faults and restores if several workers of pytest-xdist share the lab."""

import pytest


def require_one_process(config: pytest.Config, feature: str) -> None:
    if getattr(config, "workerinput", {}).get("workercount", 1) > 1:
        pytest.fail(f"{feature} would disturb the tests of the other workers: run pytest without -n", pytrace=False)
