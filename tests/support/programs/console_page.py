"""Starts `kfs console` and opens its page in Chromium."""

import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from playwright.sync_api import Browser, Error, Locator, Page, expect, sync_playwright

from tests.support.programs import without_network_changes

FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"]
LOADING_MS = 60_000
"""Time limit for actions on the page, on a busy machine."""
TIMEOUT_S = 120
"""Time limit for changes in the cluster."""
MESSAGES_MAX, TEXT_LENGTH_MAX = 20, 2000
"""These keep the report of a failure readable."""
_GO = """place => new Promise((done) => {
  if (location.hash === `#${place}`) return done();
  addEventListener("hashchange", () => setTimeout(done), { once: true });
  location.hash = place;
})"""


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
    expect.set_options(timeout=LOADING_MS)
    is_root = os.geteuid() == 0
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        # Only root runs the tests that change the network. Chromium's sandbox does not work for root.
        executable = _hide_network_changes(program, Path(folder)) if is_root else program
        with playwright.chromium.launch(
            executable_path=executable, args=FLAGS, chromium_sandbox=not is_root
        ) as browser:
            yield browser


def _hide_network_changes(program: str, folder: Path) -> str:
    script = folder / "chromium"
    command = shlex.join([sys.executable, "-P", without_network_changes.__file__, program])
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)
    return str(script)


@contextmanager
def open_tab(browser: Browser, *, ignore_https_errors: bool = False) -> Iterator[Page]:
    """Opens an empty tab. Raises AssertionError if its page has thrown an exception.

    At the end, prints the page's text and the browser's latest messages, which pytest shows if the test has failed.
    """
    with browser.new_context(
        viewport={"width": 1280, "height": 800}, reduced_motion="reduce", ignore_https_errors=ignore_https_errors
    ) as context:
        context.set_default_timeout(LOADING_MS)
        page = context.new_page()
        failures: list[str] = []
        messages: deque[str] = deque(maxlen=MESSAGES_MAX)
        page.on("pageerror", lambda error: failures.append(f"{error}\n{error.stack}"))
        page.on("crash", lambda _: failures.append("the tab has crashed"))
        page.on("console", lambda message: messages.append(f"{message.text} ({message.location['url']})"))
        page.on("requestfailed", lambda sent: messages.append(f"{sent.method} {sent.url}: {sent.failure}"))
        try:
            yield page
        finally:
            text = _read_text(page)
            print("The browser reports:", *messages, *failures, f"{page.url} shows: {text}", sep="\n")
        assert failures == []


def _read_text(page: Page) -> str:
    try:
        return page.locator("body").inner_text().replace("\n", " | ")[:TEXT_LENGTH_MAX]
    except Error as error:
        return f"no text: {error}"


@contextmanager
def open_page(browser: Browser, console: Console) -> Iterator[Page]:
    """Like `open_tab`, but returns when the console shows its first page, signed in with the kubeconfig."""
    with open_tab(browser) as page:
        page.goto(console.take_address())
        expect(page.get_by_role("link", name="Overview")).to_be_visible()
        yield page


def go(page: Page, place: str) -> None:
    """Changes the address after #, and returns when the page has reacted."""
    page.evaluate(_GO, place)


def activate(element: Locator) -> None:
    """Uses a link or button in a part of the page that changes with the cluster.

    A click would be lost if the element moved between pressing and releasing the mouse button.
    """
    element.press("Enter")
