"""The pages of nodes, Deployments and pods in Chromium: usage, details, remedies and actions."""

import re
from pathlib import Path

from playwright.sync_api import Page, expect

from k8sfromscratch.api.objects import Object
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.console.object_pages import IMAGE, build_pod, confirm, panel
from tests.support.console.page import deployment, take_screenshot
from tests.support.programs.console_page import TIMEOUT_S, activate, go

BROKEN_WORDS = """() => {
  const broken = [], texts = document.createTreeWalker(document.querySelector(".summary"), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const word of texts.currentNode.data.matchAll(/\\w+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word[0]);
    }
  }
  return broken;
}"""
"""Returns the words of the summary that a line break divides."""


def test_a_pod_shows_its_usage_ports_requests_and_volumes(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "prices"}})
    container = {
        "image": f"{IMAGE}@sha256:{'0123456789abcdef' * 4}",
        "ports": [{"name": "http", "containerPort": 8080}],
        "resources": {"requests": {"cpu": "500m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}},
        "volumeMounts": [{"name": "settings", "mountPath": "/etc/shop"}],
    }
    volumes = [{"name": "settings", "configMap": {"name": "prices"}}]
    cluster.apply(build_pod("cart", container, {"cpu": "300m"}, volumes=volumes))
    cluster.wait_for("pod/cart", "Ready", timeout_s=TIMEOUT_S)
    go(page, "/types/core/pods/default/cart")
    page.reload()  # the page measures at its start
    expect(panel(page, "Processor")).to_contain_text("300m of 500m requested")
    expect(panel(page, "Memory")).to_contain_text("64 MiB of 128 MiB requested")
    cluster.apply(build_pod("cart", container, {"cpu": "100m"}, volumes=volumes))
    expect(panel(page, "Processor")).to_contain_text("100m of 500m requested")
    expect(panel(page, "Processor").get_by_role("img")).to_have_accessible_name(re.compile("highest 300m"))
    for text in ("8080/TCP http", "cpu=500m", "memory=256Mi"):
        expect(panel(page, "Containers")).to_contain_text(text)
    expect(panel(page, "Volumes").get_by_role("row").filter(has_text="/etc/shop").get_by_role("link")).to_have_text(
        "prices"
    )
    assert page.evaluate(BROKEN_WORDS) == []
    take_screenshot(page, screenshots, "pod")
    page.get_by_role("link", name="Pods", exact=True).first.click()
    expect(page.get_by_role("row").filter(has_text="cart")).to_contain_text("100m64 MiB")

    page.route("**/metrics.k8s.io/**", lambda route: route.fulfill(status=404, body="not found"))
    go(page, "/")
    page.reload()
    expect(panel(page, "Memory")).to_contain_text("This cluster has no metrics server.")


def test_a_deployment_returns_to_a_revision(page: Page, cluster: BlockingCluster, screenshots: Path | None) -> None:
    templates = []
    for version, more in ((1, {}), (2, {"env": [{"name": "NEW", "value": "1"}]})):
        wanted: Object = deployment("storefront", cpu="40m", memory="90Mi")
        wanted["spec"]["template"]["spec"]["containers"][0] |= {"image": f"{IMAGE}:{version}", **more}
        cluster.apply(wanted)
        present = cluster.wait_for(
            "deployment/storefront",
            lambda each: each["status"].get("observedGeneration") == each["metadata"]["generation"],
            timeout_s=TIMEOUT_S,
        )
        templates.append(present["spec"]["template"])
    go(page, "/types/apps/deployments/default/storefront")
    page.reload()
    expect(panel(page, "Containers")).to_contain_text(f"{IMAGE}:2")
    expect(panel(page, "Processor")).to_contain_text(re.compile(r"Processor\d+m"))
    activate(page.get_by_role("button", name="Roll back to revision 1"))
    confirm(page, "Roll back")
    expect(panel(page, "Revisions").get_by_role("row").filter(has_text="current")).to_contain_text(f"3{IMAGE}:1")
    assert cluster.get("deployment/storefront")["spec"]["template"] == templates[0]
    assert page.evaluate(BROKEN_WORDS) == []
    take_screenshot(page, screenshots, "deployment")


def test_a_drain_waits_for_a_budget_and_asks_before_a_loss(
    page: Page, cluster: BlockingCluster, screenshots: Path | None
) -> None:
    cluster.apply(build_pod("guarded", {"resources": {"requests": {"cpu": "1"}}}, {}, nodeName="node-3"))
    cluster.wait_for("pod/guarded", "Ready", timeout_s=TIMEOUT_S)
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "guarded"}}}
    cluster.apply(
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "one"}, "spec": budget}
    )
    cluster.wait_for("pdb/one", lambda each: each["status"].get("currentHealthy") == 1, timeout_s=TIMEOUT_S)
    status = cluster.get("node/node-3")["status"]
    go(page, "/types/core/nodes/-/node-3")
    page.reload()
    expect(panel(page, "Facts")).to_contain_text(status["addresses"][0]["address"])
    expect(panel(page, "Capacity").get_by_role("row").filter(has_text="cpu")).to_contain_text(
        re.compile(rf"cpu{status['capacity']['cpu']} cores.*cores? \(\d+ %\)")
    )
    expect(panel(page, "Processor")).to_contain_text("allocatable")
    expect(panel(page, "Pods").get_by_role("link", name="guarded")).to_be_visible()
    assert page.evaluate(BROKEN_WORDS) == []
    take_screenshot(page, screenshots, "node")

    page.get_by_role("button", name="Cordon", exact=True).click()
    confirm(page, "Cordon")
    page.get_by_role("button", name="Uncordon").click()
    confirm(page, "Uncordon")
    expect(page.get_by_role("dialog")).to_be_hidden()
    assert not cluster.get("node/node-3")["spec"].get("unschedulable")

    page.get_by_role("button", name="Drain").click()
    expect(page.get_by_role("dialog")).to_contain_text("guarded: no controller replaces it")
    page.get_by_label("Evict these pods too").check()
    confirm(page, "Drain")
    expect(page.get_by_role("dialog").get_by_role("status")).to_contain_text("guarded: Cannot evict pod")
    expect(page.get_by_role("dialog").get_by_role("status")).to_contain_text("The disruption budget one needs 1")
    take_screenshot(page, screenshots, "drain")
    expect(page.locator(".why")).to_contain_text("cannot be drained")
    expect(page.locator(".why a")).to_have_attribute("href", "#/types/policy/poddisruptionbudgets/default/one/yaml")
    cluster.delete("pdb/one")
    expect(page.get_by_role("dialog", name="node-3 is drained")).to_contain_text("default/guarded")
    take_screenshot(page, screenshots, "drained")
    confirm(page, "Close")
    expect(page.locator(".why")).to_contain_text("is cordoned, so it runs no new pods")
    expect(page.get_by_role("dialog")).to_be_hidden()
    expect(panel(page, "Pods").get_by_role("link", name="guarded")).to_be_hidden()
    expect(panel(page, "Pods").get_by_role("link", name="kube-proxy-")).to_be_visible()
    assert cluster.get("node/node-3")["spec"]["unschedulable"]


def test_a_remedy_links_to_the_log_of_the_failed_container(page: Page, cluster: BlockingCluster) -> None:
    annotations = {"exit-code.second": "1", "run-s.second": "0", "logs.second": "no database\n"}
    pod = build_pod("crashing", {}, annotations, restartPolicy="Never")
    pod["spec"]["containers"].append({"name": "second", "image": "busybox"})
    cluster.apply(pod)
    cluster.wait_for("pod/crashing", lambda each: each["status"]["phase"] == "Failed", timeout_s=TIMEOUT_S)
    go(page, "/types/core/pods/default/crashing")
    link = page.locator(".why").get_by_role("link", name="Logs of crashing")
    expect(link).to_be_visible()
    expect(page.locator(".why")).not_to_contain_text("kubectl")
    activate(link)
    expect(page.get_by_label("Log", exact=True)).to_have_text("no database\n")
