"""Starts `kfs console` and opens its page in Chromium."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from playwright.sync_api import Browser, Page, sync_playwright

FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"]
LOADING_MS = 60_000
"""Time limit for actions on the page, on a busy machine."""


@dataclass(frozen=True)
class Console:
    """A running `kfs console`. It prints an address at its start, and a new one when the previous one was used."""

    process: subprocess.Popen[str]

    def take_address(self) -> str:
        """Returns the printed address, which signs in once. With an OpenID provider, it asks the user to sign in."""
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        found = re.search(r"http://\S+", line)
        assert found is not None, f"`kfs console` printed {line!r}"
        return found[0]


@contextmanager
def run_console(kubeconfig: Path, *argv: str) -> Iterator[Console]:
    command = [
        sys.executable,
        "-m",
        "k8sfromscratch.cli",
        "console",
        "--no-browser",
        f"--kubeconfig={kubeconfig}",
        *argv,
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Console(process)
        finally:
            process.terminate()


@contextmanager
def run_chromium(program: str) -> Iterator[Browser]:
    """Playwright occupies the event loop of the thread until the block ends."""
    with sync_playwright() as playwright:
        # Chromium's sandbox does not work for root.
        chromium = playwright.chromium.launch(executable_path=program, args=FLAGS, chromium_sandbox=os.geteuid() != 0)
        yield chromium
        chromium.close()


@contextmanager
def open_page(browser: Browser, console: Console) -> Iterator[Page]:
    """Opens the page, signed in with the kubeconfig. Raises AssertionError if the page has thrown an exception."""
    context = browser.new_context(viewport={"width": 1280, "height": 800}, reduced_motion="reduce")
    context.set_default_timeout(LOADING_MS)
    page = context.new_page()
    failures: list[str] = []
    page.on("pageerror", lambda error: failures.append(str(error)))
    page.goto(console.take_address())
    yield page
    context.close()
    assert failures == []
