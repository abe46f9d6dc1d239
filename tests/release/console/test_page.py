"""Uses the web console in Chromium as a user does. The nodes are simulated.

The tests share a cluster and run in any order, so each one uses names of its own.

`KFS_SCREENSHOTS=docs/images pytest tests/release/console` writes the screenshots of the documentation.
"""

import json
import re
import subprocess
import textwrap
from pathlib import Path

from playwright.sync_api import Page, expect

from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.embedded.python_api import BlockingCluster, Faults
from tests.support.console.page import DEFINITION, POLL_MS, deployment, edit, take_screenshot
from tests.support.programs.console_page import LOADING_MS, TIMEOUT_S, Console, activate, go

NO_OTHER_FAULTS = dict.fromkeys(
    ("conflicts", "rejected_requests", "lost_answers", "delay_max_s", "broken_watches", "expired_watches"), 0.0
)


def wait_until(page: Page, expression: str) -> None:
    """Waits for a state that no element shows. The page's policy forbids Playwright's `wait_for_function`."""
    for _ in range(LOADING_MS // POLL_MS):
        if page.evaluate(expression):
            return
        page.wait_for_timeout(POLL_MS)
    raise AssertionError(f"the page does not reach the state {expression}")


def test_a_user_creates_and_scales_a_deployment(page: Page, cluster: BlockingCluster) -> None:
    page.get_by_role("link", name="Deployments").click()
    page.get_by_role("link", name="Create", exact=True).click()  # the overview has "Create a Deployment"
    page.get_by_role("button", name="Create").click()
    expect(page.get_by_role("heading", name="web", exact=True)).to_be_visible()
    expect(page.get_by_text("Deployment web has all of its 2 pods, and they are ready.")).to_be_visible()

    page.get_by_role("button", name="Scale").click()
    page.get_by_role("dialog").get_by_label("Replicas").fill("3")
    page.get_by_role("dialog").get_by_role("button", name="Scale").click()
    expect(page.get_by_text("Running", exact=True)).to_have_count(3)
    assert cluster.get("deployment/web")["spec"]["replicas"] == 3

    page.get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(page.get_by_role("heading", name="Deployments")).to_be_visible()
    expect(page.get_by_role("link", name="web", exact=True)).to_have_count(0)


def test_changes_of_other_clients_appear(page: Page, cluster: BlockingCluster, screenshots: Path | None) -> None:
    expect(page.get_by_role("region", name="Topology").get_by_role("link", name="node-1")).to_be_visible()
    cluster.apply(deployment("shop", replicas=4))
    cluster.apply(deployment("broken", replicas=1, **{"start-error": "ImagePullBackOff"}))
    cluster.apply(
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "shop"},
            "spec": {"selector": {"app": "shop"}, "ports": [{"port": 80}]},
        }
    )
    topology = page.get_by_role("region", name="Topology")
    expect(topology.get_by_role("link", name="shop-")).to_have_count(4)
    expect(topology.get_by_role("button", name="shop")).to_contain_text("4 pods")
    activate(topology.get_by_role("button", name="shop"))
    expect(page.locator(".pod.chosen")).to_have_count(4)
    expect(page.get_by_text("ImagePullBackOff", exact=True)).to_be_visible()
    take_screenshot(page, screenshots, "overview")
    activate(page.locator(".panel").get_by_role("link", name="broken-").first)
    expect(page.get_by_text("Remedy:")).to_be_visible()
    take_screenshot(page, screenshots, "why")
    cluster.delete("deployment/broken")
    expect(page.get_by_text("deleted", exact=True)).to_be_visible()


def test_the_editor_shows_the_servers_error_at_its_line(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    cluster.apply(deployment("edited"))
    cluster.wait_for("deployment/edited", "Available", timeout_s=TIMEOUT_S)
    go(page, "/types/apps/deployments/default/edited/yaml")
    edit(page, "replicas: 2", "replicas: -2")
    text = page.get_by_role("textbox", name="YAML").input_value()
    page.get_by_role("button", name="Save").click()
    line = next(i for i, content in enumerate(text.splitlines(), 1) if "replicas: -2" in content)
    problem = page.get_by_role("alert").get_by_role("listitem")
    expect(problem).to_contain_text("must be greater than or equal to 0")
    expect(problem.get_by_role("button")).to_have_text(f"Line {line}")
    take_screenshot(page, screenshots, "editor")
    edit(page, "replicas: -2", "replicas: 1")
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    assert cluster.get("deployment/edited")["spec"]["replicas"] == 1


def test_edits_of_two_users_are_combined(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(deployment("shared"))
    cluster.wait_for("deployment/shared", "Available", timeout_s=TIMEOUT_S)
    go(page, "/types/apps/deployments/default/shared/yaml")
    save = page.get_by_role("button", name="Save")
    edit(page, "image: nginx", "image: nginx:2")
    scale(cluster, "shared", 3)
    save.click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    spec = cluster.get("deployment/shared")["spec"]
    assert (spec["replicas"], spec["template"]["spec"]["containers"][0]["image"]) == (3, "nginx:2")

    edit(page, "replicas: 3", "replicas: 4")
    scale(cluster, "shared", 5)
    expect(page.get_by_text("Another client has changed this object since you began.")).to_be_visible()
    save.click()
    expect(page.get_by_role("alert")).to_contain_text("spec.replicas")
    page.get_by_role("button", name="Save with my values").click()
    expect(page.get_by_text("Saved.")).to_be_visible()
    assert cluster.get("deployment/shared")["spec"]["replicas"] == 4


def scale(cluster: BlockingCluster, name: str, replicas: int) -> None:
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", "scale", f"deployment/{name}", f"--replicas={replicas}"]
    subprocess.run(command, check=True, capture_output=True)


def test_a_corrected_text_creates_the_remaining_objects(page: Page) -> None:
    go(page, "/create")
    config_map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s}\n"
    editor, create = page.get_by_role("textbox", name="YAML"), page.get_by_role("button", name="Create")
    editor.fill(f"{DEFINITION}---\n{config_map % 'Wrong'}")
    create.click()
    expect(page.get_by_role("alert")).to_contain_text("Invalid value")
    editor.fill(f"{DEFINITION}---\n{config_map % 'corrected'}")
    create.click()
    expect(page.get_by_role("heading", name="gadgets.shop.example")).to_be_visible()
    page.get_by_role("link", name="Gadgets", exact=True).click()
    expect(page.get_by_text("The cluster contains no gadgets.")).to_be_visible()


def test_logs_and_terminal(page: Page, cluster: BlockingCluster) -> None:
    annotations = {f"{PREFIX}logs": "first\n", f"{PREFIX}exec": "sh: 'hello from the shell'"}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "tool", "annotations": annotations},
        "spec": {"containers": [{"name": "app", "image": "busybox"}]},
    }
    cluster.apply(pod)
    cluster.wait_for("pod/tool", "Ready", timeout_s=TIMEOUT_S)
    go(page, "/types/core/pods/default/tool/logs")
    expect(page.get_by_label("Log", exact=True)).to_have_text("first\n")
    annotations[f"{PREFIX}logs"] = "first\nsecond\n"
    cluster.apply(pod)
    expect(page.get_by_label("Log", exact=True)).to_contain_text("second")
    page.get_by_role("link", name="Terminal").click()
    expect(page.locator(".xterm")).to_contain_text("hello from the shell")
    expect(page.get_by_text("The command has ended.")).to_be_visible()


def test_a_user_with_limited_rights_sees_an_explanation(page: Page, cluster: BlockingCluster) -> None:
    for name in ("team", "secret"):
        cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        cluster.apply(deployment(f"{name}-app", name, 1))
    cluster.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "ann", "namespace": "team"}})
    cluster.apply(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "RoleBinding",
            "metadata": {"name": "ann", "namespace": "team"},
            "subjects": [{"kind": "ServiceAccount", "name": "ann", "namespace": "team"}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        }
    )
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", "create", "token", "ann", "--namespace=team"]
    token = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    page.locator("summary", has_text="kubernetes-admin").click()
    page.get_by_role("button", name="Sign in as another user").click()
    page.get_by_label("Token").fill("wrong")
    page.get_by_role("button", name="Sign in").click()
    expect(page.get_by_text("The cluster rejects this token.")).to_be_visible()
    page.get_by_label("Token").fill(token)
    page.get_by_role("button", name="Sign in").click()

    expect(page.get_by_role("link", name="team-app-").first).to_be_visible()
    page.get_by_label("Namespace").fill("secret")
    page.get_by_label("Namespace").press("Enter")
    expect(page.get_by_role("heading", name="You may not read pods in the namespace secret")).to_be_visible()
    expect(page.get_by_text("secret-app")).to_have_count(0)


def test_the_keyboard_reaches_the_content_and_closes_the_menu(page: Page) -> None:
    expect(page.get_by_role("link", name="Overview")).to_be_visible()
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.get_by_role("main")).to_be_focused()
    page.locator("summary", has_text="kubernetes-admin").press("Enter")
    leave = page.get_by_role("button", name="Sign in as another user")
    expect(leave).to_be_visible()
    page.keyboard.press("Escape")
    expect(leave).to_be_hidden()


def test_the_page_survives_a_restart_of_the_apiserver(page: Page, cluster: BlockingCluster) -> None:
    banner = page.get_by_text("The cluster does not answer.")
    topology = page.get_by_role("region", name="Topology")
    expect(topology.get_by_role("link", name="coredns-").first).to_be_visible()
    with cluster.inject(Faults(restarts=1, **NO_OTHER_FAULTS)):
        go(page, "/types")  # the next request of the page causes the restart
        expect(topology).to_be_hidden()
        go(page, "/")
        expect(banner).to_be_visible()
    expect(banner).to_be_hidden()
    cluster.apply(deployment("after"))
    expect(topology.get_by_role("link", name="after-")).to_have_count(2)


def test_a_page_without_a_session_asks_for_a_token(page: Page) -> None:
    page.evaluate("sessionStorage.clear()")
    page.reload()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()


def test_a_new_address_signs_in_an_open_page(page: Page, console: Console) -> None:
    page.evaluate("sessionStorage.clear()")
    page.reload()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    page.goto(console.take_address())
    expect(page.get_by_role("link", name="Overview")).to_be_visible()


def test_create_starts_with_a_valid_example_of_the_type(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "examples"}})
    cluster.wait_for("serviceaccount/default", namespace="examples", timeout_s=TIMEOUT_S)
    page.get_by_label("Namespace").select_option("examples")
    types = ("core/pods", "apps/statefulsets", "apps/daemonsets", "batch/jobs", "batch/cronjobs", "core/services")
    others = ("networking.k8s.io/ingresses", "core/persistentvolumeclaims", "core/configmaps", "core/secrets")
    for place in (*types, *others):
        go(page, f"/create/{place}")
        expect(page.get_by_role("textbox", name="YAML")).to_have_value(re.compile("^apiVersion"))
        page.get_by_role("button", name="Create").click()
        expect(page.get_by_role("heading", name="web", exact=True)).to_be_visible()
        assert page.evaluate("location.hash") == f"#/types/{place}/examples/web"


def test_create_accepts_a_list(page: Page, cluster: BlockingCluster) -> None:
    items = [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}} for name in ("first", "Second")]
    go(page, "/create")
    editor = page.get_by_role("textbox", name="YAML")
    editor.fill(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=2))
    page.get_by_role("button", name="Create").click()
    problem = page.get_by_role("alert").get_by_role("listitem")
    expect(problem).to_contain_text("metadata.name: Invalid value")
    line = next(i for i, text in enumerate(editor.input_value().splitlines(), 1) if "Second" in text)
    expect(problem.get_by_role("button")).to_have_text(f"Line {line}")
    assert cluster.get("configmap/first")["metadata"]["name"] == "first"


def test_create_accepts_a_definition_and_its_objects(page: Page, cluster: BlockingCluster) -> None:
    definition = """
        apiVersion: apiextensions.k8s.io/v1
        kind: CustomResourceDefinition
        metadata: {name: widgets.example.com}
        spec:
          group: example.com
          names: {kind: Widget, plural: widgets}
          scope: Namespaced
          versions:
          - name: v1
            served: true
            storage: true
            schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
        """
    go(page, "/create")
    widget = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: first}\nmode: 0644\n"
    page.get_by_role("textbox", name="YAML").fill(f"{textwrap.dedent(definition)}\n---\n{widget}")
    page.get_by_role("button", name="Create").click()
    expect(page.get_by_role("heading", name="widgets.example.com", exact=True)).to_be_visible()
    assert cluster.get("widgets.example.com/first")["mode"] == 0o644


def test_back_restores_the_list_as_the_user_left_it(page: Page) -> None:
    go(page, "/types/rbac.authorization.k8s.io/clusterroles")
    page.get_by_label("Filter").fill("system:")
    page.get_by_role("button", name="Name").click()
    page.get_by_role("link", name="system:node", exact=True).scroll_into_view_if_needed()
    wait_until(page, "scrollY > 0 && history.state?.scrolledPx === scrollY")
    left_at = page.evaluate("scrollY")
    page.get_by_role("link", name="system:node", exact=True).dispatch_event("click")  # `click` can scroll
    expect(page.get_by_role("heading", name="system:node")).to_be_visible()
    page.go_back()
    expect(page.get_by_label("Filter")).to_have_value("system:")
    wait_until(page, f"scrollY === {left_at}")
