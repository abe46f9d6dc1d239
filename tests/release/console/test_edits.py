"""The editor and the page Create lose no text and no value, and show each error at its line."""

import re
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import Page, expect

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.console.edits import LARGE, button, define_things, editor, expect_notes, kubectl
from tests.support.console.page import deployment, edit, take_screenshot
from tests.support.console.page_races import config_map
from tests.support.programs.console_page import TIMEOUT_S, go

JOB = """apiVersion: batch/v1
kind: Job
metadata: {generateName: %s-, labels: {run: %s}}
spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: job, image: busybox}]}}}
"""


def save(page: Page) -> None:
    button(page, "Save").click()
    expect(page.get_by_text("Saved.")).to_be_visible()


def create(page: Page, text: str) -> None:
    go(page, "/create")
    editor(page).fill(text)
    button(page, "Create").click()


def expect_problem(page: Page, at: str, message: str) -> None:
    """Expects one problem, in the last line that contains `at`."""
    problem = page.get_by_role("alert").get_by_role("listitem")
    expect(problem).to_contain_text(message)
    line = max(i for i, text in enumerate(editor(page).input_value().split("\n"), 1) if at in text)
    assert problem.get_by_role("button").inner_text() == f"Line {line}"


def open_deployment(page: Page, cluster: BlockingCluster, name: str) -> None:
    cluster.apply(deployment(name, replicas=0))
    cluster.wait_for(f"deployment/{name}", "Available", timeout_s=TIMEOUT_S)
    go(page, f"/types/apps/deployments/default/{name}/yaml")


def test_a_new_image_keeps_the_variable_of_another_client(page: Page, cluster: BlockingCluster) -> None:
    open_deployment(page, cluster, "both")
    edit(page, "image: nginx", "image: nginx:2")
    kubectl(cluster, "set", "env", "deployment/both", "MODE=fast")
    save(page)
    [container] = cluster.get("deployment/both")["spec"]["template"]["spec"]["containers"]
    assert (container["image"], container["env"]) == ("nginx:2", [{"name": "MODE", "value": "fast"}])


def test_a_conflict_shows_both_versions_until_the_user_accepts_it(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    open_deployment(page, cluster, "rival")
    edit(page, "image: nginx", "image: nginx:2")
    kubectl(cluster, "set", "image", "deployment/rival", "app=nginx:3")
    kubectl(cluster, "set", "env", "deployment/rival", "MODE=fast")
    button(page, "Save").dblclick()
    conflicts = page.get_by_role("alert", name="Conflicts")
    expect(conflicts).to_contain_text(re.compile(r"containers\[app\]\.imageYoursnginx:2\s*In the clusternginx:3"))
    take_screenshot(page, screenshots, "conflict")
    button(page, "Save").click()
    expect(button(page, "Save")).to_be_enabled()
    kubectl(cluster, "set", "image", "deployment/rival", "app=nginx:4")
    button(page, "Save with my values").click()
    expect(conflicts).to_contain_text("nginx:4")  # the user has not seen this value before
    button(page, "Save with my values").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    [container] = cluster.get("deployment/rival")["spec"]["template"]["spec"]["containers"]
    assert (container["image"], container["env"]) == ("nginx:2", [{"name": "MODE", "value": "fast"}])


def test_an_edit_stays_while_the_user_visits_other_pages(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("kept", "red"))
    go(page, "/create")
    editor(page).fill("half a text")
    go(page, "/types/core/configmaps/default/kept/yaml")
    edit(page, "color: red", "color: green")
    page.get_by_role("navigation", name="Views").get_by_role("link", name="Events").click()
    expect(page.get_by_text("No events.")).to_be_visible()
    go(page, "/create")
    expect(editor(page)).to_have_value("half a text")
    go(page, "/types/core/configmaps/default/kept/yaml")
    expect(editor(page)).to_have_value(re.compile("color: green"))
    with page.expect_event("dialog") as question:
        page.close(run_before_unload=True)
    assert question.value.type == "beforeunload"
    question.value.dismiss()
    save(page)


def test_an_edit_stays_if_the_object_is_deleted_or_replaced(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("replaced", "red"))
    go(page, "/types/core/configmaps/default/replaced/yaml")
    edit(page, "color: red", "color: green")
    cluster.delete("configmap/replaced")
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("not found")
    go(page, "/")
    page.go_back()
    expect(page.get_by_text("You have not saved this edit.")).to_be_visible()
    expect(editor(page)).to_have_value(re.compile("color: green"))
    cluster.apply(config_map("replaced", "red") | {"data": {"color": "red", "size": "large"}})
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("another client has replaced this object")
    button(page, "Save with my values").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    assert cluster.get("configmap/replaced")["data"] == {"color": "green", "size": "large"}


def test_the_editor_saves_no_other_object(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(config_map("single", "red"))
    go(page, "/types/core/configmaps/default/single/yaml")
    edit(page, "color: red", "color: green")
    text = editor(page).input_value()
    editor(page).fill(f"{text}---\n{yaml.safe_dump(config_map('second', 'red'))}")
    button(page, "Save").click()
    expect_problem(page, "apiVersion", "saves only this object")
    editor(page).fill(text.replace("name: single", "name: other"))
    button(page, "Save").click()
    expect_problem(page, "name: other", "must stay single")
    assert cluster.get("configmap/single")["data"] == {"color": "red"}


@pytest.mark.parametrize("is_list", [False, True])
def test_values_stay_exact(page: Page, cluster: BlockingCluster, is_list: bool) -> None:
    define_things(cluster)
    name = "listed" if is_list else "exact"
    text = f"{{apiVersion: example.com/v1, kind: Thing, metadata: {{name: {name}}}, id: {LARGE}, all: [{LARGE}, one],"
    text += ' flag: 1, mode: 0644, texts: ["yes", "1e3", "0o17", "a\\r\\nb "]}'
    create(page, f"apiVersion: v1\nkind: List\nitems:\n- {text}" if is_list else text)
    page.get_by_role("link", name="YAML").click()
    expect(editor(page)).to_have_value(re.compile(f"id: {LARGE}"))
    edit(page, "- one", "- two")
    edit(page, "flag: 1", "flag: true")
    save(page)
    thing = cluster.get(f"things.example.com/{name}")
    assert (thing["id"], thing["all"], thing["mode"]) == (LARGE, [LARGE, "two"], 0o644)
    assert thing["flag"] is True and thing["texts"] == ["yes", "1e3", "0o17", "a\r\nb "]


@pytest.mark.parametrize("count", [1, 2])
def test_a_double_click_creates_each_object_once(page: Page, cluster: BlockingCluster, count: int) -> None:
    name = f"double{count}"
    go(page, "/create")
    editor(page).fill("---\n".join([JOB % (name, name)] * count))
    button(page, "Create").dblclick()
    expect(page.get_by_role("heading", name=f"{name}-")).to_be_visible()
    assert len(cluster.list("jobs", selector=f"run={name}")) == count


def test_create_accepts_each_served_version_and_an_empty_namespace(page: Page, cluster: BlockingCluster) -> None:
    text = """apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: old, namespace: ""}
spec: {maxReplicas: 3, targetCPUUtilizationPercentage: 40, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: old}}
"""
    create(page, f"# a comment\n{text.replace('autoscaling/v1', 'autoscaling/v9')}")
    expect_problem(page, "autoscaling/v9", "does not know autoscaling/v9")
    create(page, text)
    expect(page.get_by_role("heading", name="old", exact=True)).to_be_visible()
    assert cluster.get("hpa/old")["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 40


@pytest.mark.parametrize("place", ["/create", "/types/core/configmaps/default/faulty/yaml"])
def test_a_text_that_is_no_object_gets_a_message(page: Page, cluster: BlockingCluster, place: str) -> None:
    cluster.apply(config_map("faulty", "red"))
    go(page, place)
    for text, at, message in (
        ("kind: Ingress\nspec:\n  host: *.example.com\n", "host", 'write "*.example.com"'),
        ("", "", "contains no object"),
        ("just words", "just", "apiVersion"),
        ("a: 1\na: 2", "a: 2", "unique"),
        ("- kind: 1", "kind", "apiVersion"),
    ):
        editor(page).fill(text)
        button(page, "Create" if place == "/create" else "Save").click()
        expect_problem(page, at, message)


FAULTS = (
    ("imagePullPolcy: Always", "unknown field"),
    ("env: [{name: A, value: a},\n          {name: B, value: 8080}]", "cannot unmarshal number"),
    ("resources: {limits: {memory: 1Gi,\n          cpu: lots}}", "quantities must match"),
    ("livenessProbe: {httpGet: {path: /,\n          port: true}}", "cannot unmarshal bool"),
    ("ports: [{containerPort: 80},\n          {containerPort: 99999}]", "between 1 and 65535"),
)


@pytest.mark.parametrize("action", ["Create", "Save"])
def test_a_wrong_field_is_reported_at_its_line(page: Page, cluster: BlockingCluster, action: str) -> None:
    name = f"wrong-{action.lower()}"
    if action == "Save":
        open_deployment(page, cluster, name)
        editor(page).focus()
        # The new container comes first, and shifts the indexes in the apiserver's errors.
        spec = {"template": {"spec": {"containers": [{"name": "first", "image": "busybox"}]}}}
        cluster.patch(f"deployment/{name}", {"spec": spec}, patch_type="strategic")
    else:
        go(page, "/create")
        editor(page).fill(yaml.safe_dump(deployment(name)))
    text = editor(page).input_value()
    for field, message in FAULTS:
        added = f"      - name: second\n        image: busybox\n        {field}\n"
        editor(page).fill(text.replace("      - image: nginx\n", f"{added}      - image: nginx\n"))
        button(page, action).click()
        expect_problem(page, field.split("\n")[-1], message)
    editor(page).fill(text.replace("      labels:\n", "      labels:\n        example.com/version: 2\n"))
    button(page, action).click()
    expect_problem(page, "example.com/version", "cannot unmarshal number")


def test_a_change_of_the_status_is_reported_as_ignored(page: Page, cluster: BlockingCluster) -> None:
    open_deployment(page, cluster, "state")
    edit(page, "status:\n", "status:\n  replicas: 7\n")
    button(page, "Save").click()
    expect_notes(page, "Nothing has changed", "ignored your change of the status")


def test_a_key_without_a_value_is_reported_as_not_stored(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    define_things(cluster)
    cluster.apply(config_map("nulls", "red"))
    cluster.apply({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "nulls"}, "spec": {"a": 1}})
    go(page, "/types/core/configmaps/default/nulls/yaml")
    edit(page, "color: red", "color: red\n  n1:")
    button(page, "Save").click()
    expect_notes(page, "Nothing has changed", "data.n1 is not stored, because it has no value")
    take_screenshot(page, screenshots, "not-stored")
    edit(page, "color: red", 'color: red\n  n1: ""')
    save(page)
    expect(page.get_by_role("alert")).to_be_hidden()
    assert cluster.get("configmap/nulls")["data"] == {"color": "red", "n1": ""}
    go(page, "/types/example.com/things/default/nulls/yaml")
    edit(page, "  a: 1", "  a: 2\n  nul: null")
    button(page, "Save").click()
    expect_notes(page, "Saved, but not all", "spec.nul is not stored")
    assert cluster.get("things.example.com/nulls")["spec"] == {"a": 2}


def test_values_that_the_apiserver_replaces_are_reported(page: Page, cluster: BlockingCluster) -> None:
    open_deployment(page, cluster, "replaced")
    edit(page, "resources: {}", "resources: {limits: {cpu: 0.5}}")
    edit(page, "dnsPolicy: ClusterFirst", "hostNetwork: false")
    button(page, "Save").click()
    expect_notes(page, "Saved, but not all", 'cpu is stored as "500m"', "dnsPolicy is not removed")


def test_create_reports_what_is_not_stored(page: Page, cluster: BlockingCluster) -> None:
    generated = kubectl(cluster, "create", "deployment", "whole", "--image=nginx", "--dry-run=client", "--output=yaml")
    secret = "{apiVersion: v1, kind: Secret, metadata: {name: whole}, stringData: {a: b}}"
    namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: part, namespace: a}, status: {phase: Terminating}}"
    create(page, f"{generated}---\n{secret}\n---\n{namespace}")
    expect_notes(page, "Created, but not all", "Namespace part: metadata.namespace is not stored", "of the status")
    page.get_by_role("status").get_by_role("link", name="part").click()
    expect(page.get_by_role("heading", name="part", exact=True)).to_be_visible()
