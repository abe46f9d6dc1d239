"""The web console follows the log of a real container and opens a shell in it."""

import shutil
from collections.abc import Callable

from playwright.sync_api import expect

from tests.support.cluster.kubectl.containers_fixtures import Containers
from tests.support.programs.console_page import go, open_page, run_chromium, run_console

COUNT = "i=0; while sleep 0.1; do i=$((i+1)); echo line $i; done"


def test_the_console_follows_a_log_and_opens_a_shell(newest: Containers, needs: Callable[..., None]) -> None:
    needs("chromium")
    kubectl = newest.kubectl
    newest.pod("web", COUNT)
    with (
        run_console(kubectl.kubeconfig) as console,
        run_chromium(shutil.which("chromium")) as browser,
        open_page(browser, console) as page,
    ):
        go(page, f"/types/core/pods/{kubectl.namespace}/web/logs")
        expect(page.get_by_label("Log", exact=True)).to_contain_text("line 1\nline 2\n")
        number = page.get_by_label("Log", exact=True).inner_text().count("line")
        expect(page.get_by_label("Log", exact=True)).to_contain_text(f"line {number + 5}\n")

        page.get_by_role("link", name="Terminal").click()
        expect(page.get_by_text("connected", exact=True)).to_be_visible()
        page.keyboard.type("echo $((40 + 2)) $(stty size)\n")
        expect(page.locator(".xterm")).to_contain_text("42 ")
        page.keyboard.type("exit 3\n")
        expect(page.get_by_text("exit code 3")).to_be_visible()
