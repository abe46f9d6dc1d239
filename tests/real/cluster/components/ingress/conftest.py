"""Gives nginx more time than a node needs, because parallel tests keep the machine busy."""

from collections.abc import Iterator

import pytest

from k8sfromscratch.components.ingress import nginx


@pytest.fixture(scope="module", autouse=True)
def patient_nginx() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(nginx, "START_S", 60.0)
        monkeypatch.setattr(nginx, "REQUEST_S", 60.0)
        monkeypatch.setattr(nginx, "OVERLAP_S", 0.75)  # until its end, a worker with the old rules may answer
        yield
