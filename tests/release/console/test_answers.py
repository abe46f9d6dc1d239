"""The pages show the present state, and no false one."""

import base64
import json
import re
import shlex
from datetime import UTC, datetime, timedelta
from pathlib import Path

from playwright.sync_api import Browser, Locator, Page, Route, expect

from k8sfromscratch.api.objects import Object
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.console.edits import button, define_things, kubectl
from tests.support.console.object_pages import build_pod, confirm, panel
from tests.support.console.page import deployment, take_screenshot
from tests.support.programs.console_page import TIMEOUT_S, Console, go, open_page, run_console

PHONE = {"width": 390, "height": 780}


def build(kind: str, name: str, namespace: str = "default", version: str = "v1", **content: object) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **content}


def add_namespace(cluster: BlockingCluster, name: str) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})


def search(page: Page, text: str) -> Locator:
    page.get_by_role("searchbox", name="Search").fill(text)
    return page.get_by_role("search")


def sign_out(page: Page) -> None:
    page.locator(".user summary").click()
    button(page, "Sign in as another user").click()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()


def test_the_explanation_follows_other_objects(page: Page, cluster: BlockingCluster) -> None:
    cluster.apply(deployment("served"))
    cluster.apply(build("Service", "served", spec={"selector": {"app": "served"}, "ports": [{"port": 80}]}))
    cluster.wait_for("deployment/served", "Available", timeout_s=TIMEOUT_S)
    go(page, "/types/core/services/default/served")
    expect(page.locator(".why:not(.needs-action)")).to_contain_text("2")
    kubectl(cluster, "scale", "deployment/served", "--replicas=0")
    expect(page.locator(".why.needs-action")).to_contain_text("Remedy:")


def test_the_search_finds_each_type_and_reports_nothing_too_early(page: Page, cluster: BlockingCluster) -> None:
    define_things(cluster)
    cluster.apply(build("Thing", "sought-thing", version="example.com/v1"))
    cluster.apply(build("Secret", "sought-secret"))
    kubectl(cluster, "create", "cronjob", "sought-cronjob", "--image=busybox", "--schedule=0 0 1 1 *")
    add_namespace(cluster, "sought-namespace")
    held: list[Route] = []
    page.route("**/api/v1/secrets", lambda route: held.append(route), times=1)
    results = search(page, "sought-secret")
    while not held:
        expect(results.get_by_role("status")).to_have_text("Searching …")
    page.keyboard.press("Enter")
    held[0].continue_()
    expect(page.get_by_role("heading", name="sought-secret")).to_be_visible()
    for kind in ("Thing", "CronJob", "Namespace"):
        expect(search(page, f"sought-{kind.lower()}").get_by_role("listitem")).to_contain_text(kind)
    expect(search(page, "no-such-name")).to_contain_text("Nothing found.")


def test_a_changed_search_finds_new_objects_with_one_more_list(page: Page, cluster: BlockingCluster) -> None:
    lists: list[str] = []
    page.on("request", lambda sent: sent.url.endswith("/api/v1/configmaps") and lists.append(sent.url))
    results = search(page, "no-such-name")
    expect(results).to_contain_text("Nothing found.")
    kubectl(cluster, "create", "configmap", "latecomer")
    page.keyboard.press("Control+a")
    page.keyboard.type("latecomer")
    expect(results.get_by_role("status")).to_have_text("1 found.")
    expect(results.get_by_role("listitem")).to_have_text("latecomerConfigMap in default")
    assert len(lists) == 2
    kubectl(cluster, "create", "configmap", "late")
    search(page, "late")
    page.keyboard.press("Enter")  # the known names contain only "latecomer"
    expect(page).to_have_url(re.compile("/configmaps/default/late$"))


def test_the_search_shows_namespaces_a_count_and_exact_names_first(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    for number in range(20):
        add_namespace(cluster, f"team-{number}")
        cluster.apply(build("ConfigMap", "db-0", f"team-{number}"))
    cluster.apply(build_pod("a-db-0", {}, {}))
    cluster.apply(deployment("web"))
    cluster.wait_for("pod/a-db-0", "Ready", timeout_s=TIMEOUT_S)
    results = search(page, "db-0")
    expect(results.get_by_role("status")).to_have_text("21 found.")
    rows = results.get_by_role("listitem").all_text_contents()
    assert set(rows[:20]) == {f"db-0ConfigMap in team-{number}" for number in range(20)}
    assert rows[20] == "a-db-0Pod in default"
    take_screenshot(page, screenshots, "search")
    expect(search(page, "db-0 team-17").get_by_role("listitem")).to_have_count(1)
    search(page, "web")
    page.keyboard.press("Enter")
    expect(page).to_have_url(re.compile("/deployments/default/web$"))


def test_dns_and_metrics_pods_leave_a_drained_node(page: Page, cluster: BlockingCluster) -> None:
    def find_nodes() -> list[str]:
        pods = cluster.list("pods", namespace="kube-system", selector="k8s-app in (kube-dns,metrics-server)")
        return [pod["spec"].get("nodeName") for pod in pods]

    def wait_for_addons() -> None:
        for name in ("coredns", "metrics-server"):
            kubectl(cluster, "rollout", "status", f"deployment/{name}", "--namespace=kube-system")

    wait_for_addons()
    for node in ("node-1", "node-2"):
        go(page, f"/types/core/nodes/-/{node}")
        button(page, "Drain").click()
        expect(panel(page, "Pods")).to_contain_text("kube-proxy")
        pods = json.loads(kubectl(cluster, "get", "pods", f"--field-selector=spec.nodeName={node}", "--output=json"))
        if any("ownerReferences" not in pod["metadata"] for pod in pods["items"]):  # those of other tests
            page.get_by_label("Evict these pods too").check()
        confirm(page, "Drain")
        expect(page.get_by_role("dialog", name=f"{node} is drained")).to_be_visible()
        confirm(page, "Close")
    wait_for_addons()
    assert find_nodes() == ["node-3"] * 3
    kubectl(cluster, "uncordon", "node-1", "node-2")


def test_a_refusal_names_its_namespace_and_commands_that_end_it(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    add_namespace(cluster, "shop")
    cluster.apply(build("ServiceAccount", "ann", "shop"))
    cluster.apply(build("Secret", "password", "shop"))
    kubectl(cluster, "create", "rolebinding", "ann-view", "--clusterrole=view", "--serviceaccount=shop:ann", "-nshop")
    cluster.wait_for("deployment/coredns", "Available", namespace="kube-system", timeout_s=TIMEOUT_S)
    pod = cluster.list("pods", namespace="kube-system", selector="k8s-app=kube-proxy")[0]["metadata"]["name"]
    sign_out(page)
    page.get_by_label("Token").fill(kubectl(cluster, "create", "token", "ann", "--namespace=shop"))
    button(page, "Sign in").click()
    expect(page.get_by_role("link", name="Overview")).to_be_visible()
    for place, refused, shown in (
        (f"core/pods/kube-system/{pod}", "pods in the namespace kube-system", pod),
        ("core/secrets", "secrets in the namespace shop", "password"),
        ("storage.k8s.io/storageclasses", "storageclasses", "local-path (default)"),
    ):
        go(page, f"/types/{place}")
        expect(page.get_by_role("heading", name=f"You may not read {refused}", exact=True)).to_be_visible()
        page.get_by_text("Ask an administrator").click()
        take_screenshot(page, screenshots, "refused")
        for command in page.get_by_role("alert").locator("pre").inner_text().splitlines():
            kubectl(cluster, *shlex.split(command)[1:])
        expect(page.get_by_role("main").get_by_text(shown, exact=True)).to_be_visible()


def test_a_deleted_namespace_does_not_stay_selected(page: Page, cluster: BlockingCluster) -> None:
    add_namespace(cluster, "brief")
    page.get_by_label("Namespace").select_option("brief")
    expect(page.get_by_text("No pods yet.")).to_be_visible()
    cluster.delete("namespace/brief")
    expect(panel(page, "Topology").get_by_role("link", name="coredns-").first).to_be_visible()
    selected = page.get_by_label("Namespace").locator("option:checked")
    expect(selected).to_have_text("All namespaces")
    page.evaluate("sessionStorage.setItem('kfs-namespace', 'brief')")
    page.reload()
    expect(selected).to_have_text("All namespaces")


def test_a_summary_shows_no_false_state(page: Page, cluster: BlockingCluster) -> None:
    define_things(cluster)
    tones = {"Degraded=True": "bad", "DisruptionAllowed=False": "busy", "OnFire=True": "idle", "Ready=True": "good"}
    conditions = [dict(zip(("type", "status"), text.split("="), strict=True)) for text in tones]
    content = {"spec": {"replicas": 3}, "status": {"conditions": conditions}}
    cluster.apply(build("Thing", "states", version="example.com/v1", **content))
    go(page, "/types/example.com/things/default/states")
    expect(panel(page, "Conditions").locator(".status")).to_have_class([f"status {tone}" for tone in tones.values()])
    expect(panel(page, "Replicas")).to_have_text("ReplicasWanted3")
    cluster.apply(build("ConfigMap", "binary", binaryData={"logo": base64.b64encode(b"\xff\xfe\0").decode()}))
    go(page, "/types/core/configmaps/default/binary")
    expect(panel(page, "Data")).to_have_text("Datalogo(3 B of binary data)")


def test_the_log_is_that_of_the_default_container_and_has_no_color_codes(page: Page, cluster: BlockingCluster) -> None:
    pod = build_pod("colored", {}, {"logs.main": "\x1b[1;31mred\x1b[0m text\n"})
    pod["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"] = "main"
    pod["spec"]["containers"].append({"name": "main", "image": "busybox"})
    cluster.apply(pod)
    go(page, "/types/core/pods/default/colored/logs")
    expect(page.get_by_label("Log", exact=True)).to_have_text("red text\n")
    page.get_by_role("link", name="Terminal").click()
    expect(page.get_by_label("Container")).to_have_value("main")


def test_signing_out_ends_the_session_and_its_watches(page: Page, browser: Browser, console: Console) -> None:
    token = page.evaluate("JSON.parse(sessionStorage.getItem('kfs-session')).token")
    address, headers = page.url.partition("#")[0], {"Authorization": f"Bearer {token}"}
    assert page.request.get(f"{address}api/v1/secrets", headers=headers).status == 200
    with open_page(browser, console) as other, page.context.new_page() as duplicate:
        duplicate.goto(address)
        duplicate.evaluate("kept => sessionStorage.setItem('kfs-session', kept)", json.dumps({"token": token}))
        duplicate.reload()
        go(duplicate, "/types/core/secrets")
        expect(duplicate.get_by_role("heading", name="Secrets")).to_be_visible()
        sign_out(page)
        assert page.request.get(f"{address}api/v1/secrets", headers=headers).status == 401
        expect(duplicate.get_by_role("heading", name="Sign in")).to_be_visible()
        other.reload()
        expect(other.get_by_role("link", name="Overview")).to_be_visible()


def test_events_link_to_their_objects_and_sort_by_time(page: Page, cluster: BlockingCluster) -> None:
    add_namespace(cluster, "history")
    cluster.apply(deployment("subject", "history", replicas=0))
    subject = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "subject", "namespace": "history"}
    for name, age_s in (("a", 41 * 60), ("b", 54), ("c", 5 * 3600)):
        time = (datetime.now(UTC) - timedelta(seconds=age_s)).strftime("%Y-%m-%dT%H:%M:%SZ")
        content = {"involvedObject": subject, "firstTimestamp": time, "lastTimestamp": time}
        cluster.apply(build("Event", name, "history", message=f"noted {name}", **content))
    page.get_by_label("Namespace").select_option("history")
    go(page, "/types/core/events")
    button(page, "Last Seen").click()
    expect(page.get_by_role("cell", name="noted")).to_have_text(["noted b", "noted a", "noted c"])
    page.get_by_role("link", name="deployment/subject").first.click()
    expect(page.get_by_role("heading", name="subject")).to_be_visible()


def test_unusual_names_and_addresses_have_a_page(page: Page, cluster: BlockingCluster) -> None:
    name = "a=b,c\\d?e#f"
    cluster.apply({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": name}})
    go(page, "/types/rbac.authorization.k8s.io/clusterroles")
    page.get_by_role("link", name=name).click()
    page.get_by_role("link", name="YAML").click()
    expect(page.get_by_role("textbox", name="YAML")).to_have_value(re.compile(re.escape(name)))
    go(page, "/types/core/pods/default/100%")
    expect(page.get_by_role("heading", name="100% does not exist")).to_be_visible()


def test_a_stopped_console_is_no_failure_of_the_cluster(browser: Browser, cluster: BlockingCluster) -> None:
    with run_console(cluster.kubeconfig) as console, open_page(browser, console) as page:
        console.process.terminate()
        expect(page.locator(".banner")).to_contain_text("`kfs console` does not answer")
        expect(page.get_by_text("The cluster does not answer")).to_be_hidden()


def test_a_list_on_a_phone_shows_the_namespace(page: Page, screenshots: Path | None) -> None:
    page.set_viewport_size(PHONE)
    go(page, "/types/apps/deployments")
    row = page.get_by_role("row").filter(has_text="coredns")
    expect(row.get_by_role("cell", name="kube-system")).to_be_in_viewport()
    take_screenshot(page, screenshots, "phone")
    expect(search(page, "coredns").get_by_text("Deployment in kube-system")).to_be_in_viewport()
    take_screenshot(page, screenshots, "phone-search")
