"""Helpers that several tests share. Subject: embedded, cluster."""

import pytest

from k8sfromscratch import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running
