"""A cluster, `kfs console`, and Chromium."""

import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.programs.console_page import TIMEOUT_S, Console, open_page, run_chromium, run_console


# These fixtures end with their module, since Playwright occupies the event loop of the thread until it ends.
@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=3) as running:
        running.wait_for("serviceaccount/default", timeout_s=TIMEOUT_S)  # the apiserver rejects pods without it
        yield running


@pytest.fixture(scope="module")
def console(cluster: BlockingCluster) -> Iterator[Console]:
    with run_console(cluster.kubeconfig) as running:
        yield running


@pytest.fixture(scope="module")
def browser(needs: Callable[..., None]) -> Iterator[Browser]:
    needs("chromium")
    with run_chromium(shutil.which("chromium")) as running:
        yield running


@pytest.fixture
def page(browser: Browser, console: Console) -> Iterator[Page]:
    with open_page(browser, console) as opened:
        yield opened


@pytest.fixture(scope="session")
def screenshots() -> Path | None:
    """The folder for new screenshots of the documentation, if KFS_SCREENSHOTS names one."""
    folder = os.environ.get("KFS_SCREENSHOTS")
    return Path(folder) if folder else None
