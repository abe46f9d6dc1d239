"""The page with a fast user and a slow cluster. Each test forces the order of events that a busy machine causes."""

import re
from collections.abc import Callable

from playwright.sync_api import Page, Route, expect

from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.console.page import DEFINITION, POLL_MS, edit
from tests.support.console.page_races import config_map
from tests.support.programs.console_page import Console, go

WHEN_SHOWN = """
new MutationObserver((_, observer) => {
  if (!document.querySelector(%r)) return;
  observer.disconnect();
  %s;
}).observe(document, { childList: true, subtree: true });
"""
"""Runs a statement as soon as an element exists, before the browser paints it."""


def silence_watches(page: Page) -> None:
    page.route_web_socket(re.compile("watch=true"), lambda _: None)
    page.reload()


def fail_once(page: Page, pattern: str, fail: Callable[[Route], None]) -> None:
    failures = [fail]
    page.route(pattern, lambda route: failures.pop()(route) if failures else route.continue_())


def test_a_link_works_as_soon_as_it_exists(page: Page) -> None:
    # A click has the same effect, but the browser chooses the moment of its event.
    follow = "history.pushState(null, '', '#/types/apps/deployments'); dispatchEvent(new Event('hashchange'))"
    page.add_init_script(WHEN_SHOWN % ("nav a", follow))
    page.reload()
    expect(page.get_by_role("heading", name="Deployments", level=1)).to_be_visible()


def test_the_sign_in_survives_an_aborted_request(page: Page, console: Console) -> None:
    page.goto("about:blank")
    fail_once(page, "**/console/session", lambda route: route.abort())
    page.goto(console.take_address())
    expect(page.get_by_role("link", name="Overview")).to_be_visible()


def test_the_explanation_survives_a_failed_request(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "why"}, "spec": {"ports": [{"port": 80}]}}
    )
    fail_once(page, "**/console/why?*", lambda route: route.fulfill(status=503, body="restarting"))
    go(page, "/types/core/services/default/why")
    expect(page.get_by_role("heading", name="Why?", exact=True)).to_be_visible()


def test_the_log_appears_when_the_pod_gets_its_node(page: Page, cluster: BlockingCluster) -> None:
    metadata = {"name": "gated", "annotations": {f"{PREFIX}logs": "started\n"}}
    spec = {"containers": [{"name": "app", "image": "busybox"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    cluster.apply(pod | {"spec": spec | {"schedulingGates": [{"name": "later"}]}})
    go(page, "/types/core/pods/default/gated/logs")
    expect(page.get_by_text("Waiting for the log")).to_be_visible()
    cluster.apply(pod)
    expect(page.get_by_label("Log", exact=True)).to_have_text("started\n")


def test_the_line_of_a_problem_is_selected_before_the_user_can_type(page: Page) -> None:
    go(page, "/create")
    page.get_by_role("textbox", name="YAML").fill("kind: [")
    page.evaluate(WHEN_SHOWN % (".problems", "window.focused = document.activeElement.tagName"))
    page.get_by_role("button", name="Create").click()
    expect(page.get_by_role("alert")).to_be_visible()
    assert page.evaluate("window.focused") == "TEXTAREA"


def test_the_editor_keeps_the_saved_text_while_the_watch_is_late(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("saved", "red"))
    silence_watches(page)
    go(page, "/types/core/configmaps/default/saved/yaml")
    editor = page.get_by_role("textbox", name="YAML")
    edit(page, "color: red", "color: green")
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    assert "color: green" in editor.input_value()


def test_the_editor_reports_a_conflict_while_the_watch_is_late(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("contested", "red"))
    silence_watches(page)
    go(page, "/types/core/configmaps/default/contested/yaml")
    save = page.get_by_role("button", name="Save")
    edit(page, "color: red", "color: green")
    cluster.apply(config_map("contested", "blue"))
    save.click()
    expect(page.get_by_role("alert")).to_contain_text("data.color")
    assert cluster.get("configmap/contested")["data"] == {"color": "blue"}
    page.get_by_role("button", name="Save with my values").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    assert cluster.get("configmap/contested")["data"] == {"color": "green"}


def test_a_change_of_another_client_keeps_the_selection(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("selected", "red"))
    go(page, "/types/core/configmaps/default/selected/yaml")
    editor = page.get_by_role("textbox", name="YAML")
    expect(editor).to_have_value(re.compile("color: red"))
    cluster.apply(config_map("selected", "blue"))
    expect(editor).to_have_value(re.compile("color: blue"))

    editor.focus()
    editor.select_text()
    cluster.apply(config_map("selected", "green"))
    expect(page.get_by_text("Another client has changed this object since you began.")).to_be_visible()
    page.keyboard.insert_text("typed")
    expect(editor).to_have_value("typed")
    page.get_by_role("button", name="Discard").click()
    expect(editor).to_have_value(re.compile("color: green"))
    cluster.apply(config_map("selected", "white"))
    page.get_by_role("button", name="Show the latest version").click()
    expect(editor).to_have_value(re.compile("color: white"))


def test_the_editor_accepts_no_keys_that_the_answer_would_remove(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("slow", "red"))
    go(page, "/types/core/configmaps/default/slow/yaml")
    edit(page, "color: red", "color: green")
    held: list[Route] = []
    page.route("**/configmaps/slow", lambda route: held.append(route), times=1)
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_role("textbox", name="YAML")).not_to_be_editable()
    while not held:
        page.wait_for_timeout(POLL_MS)
    held[0].continue_()
    expect(page.get_by_role("textbox", name="YAML")).to_be_editable()


def test_a_typed_namespace_stays_while_the_page_changes(page: Page) -> None:
    page.route("**/api/v1/namespaces", lambda route: route.fulfill(status=403, body="forbidden"))
    page.reload()
    field = page.get_by_label("Namespace", exact=True)
    field.fill("half")
    go(page, "/types")
    expect(page.get_by_role("link", name="All types")).to_have_attribute("aria-current", "page")
    assert field.input_value() == "half"


def test_a_new_type_gets_its_link_although_the_cluster_serves_it_late(page: Page) -> None:
    late_answers = 3

    def answer_late(route: Route) -> None:
        nonlocal late_answers
        groups = route.fetch().json()
        older = [group for group in groups["items"] if group["metadata"]["name"] != "shop.example"]
        if older != groups["items"] and late_answers:
            late_answers -= 1
            groups["items"] = older
        route.fulfill(json=groups)

    page.route("**/apis", answer_late)
    go(page, "/create")
    page.get_by_role("textbox", name="YAML").fill(DEFINITION)
    page.get_by_role("button", name="Create").click()
    expect(page.get_by_role("link", name="Gadgets", exact=True)).to_be_visible()
    page.unroute_all(behavior="ignoreErrors")
