"""kubectl and Helm find no difference in a workload with a configuration history. The pods of `kfs up` are simulated."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs.kfs_process import Up, kfs_up
from tests.support.provisioner.clusters.waiting import wait_until

MANIFEST = (ROOT / "examples/config_history/web.yaml").read_text()


@pytest.fixture
def up(tmp_path: Path, needs: Callable[..., None]) -> Iterator[Up]:
    needs("kubectl", "helm")
    with kfs_up(tmp_path) as running:
        yield running


def wait_for_greeting(up: Up, kind: str, greeting: str) -> dict:
    """Waits until all pods read this value, and returns the workload."""

    def read_greetings() -> set[str]:
        items = json.loads(up.run("kubectl", "get", "pods,configmaps", "--output=json"))["items"]
        values = {item["metadata"]["name"]: item.get("data") for item in items}
        sources = [item["spec"]["containers"][0]["envFrom"][0] for item in items if item["kind"] == "Pod"]
        return {values[source["configMapRef"]["name"]]["GREETING"] for source in sources}

    wait_until(lambda: read_greetings() == {greeting})
    up.run("kubectl", "rollout", "status", f"{kind}/web", "--timeout=60s")
    return json.loads(up.run("kubectl", "get", f"{kind}/web", "--output=json"))


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize("side", ["--server-side=false", "--server-side=true"])
def test_applying_the_same_manifest_changes_nothing_also_after_an_undo(up: Up, kind: str, side: str) -> None:
    first = MANIFEST.replace("Deployment", kind).replace("  replicas: 3\n", "")
    second = first.replace("hello", "salut")
    for manifest, greeting in ((first, "hello"), (second, "salut"), (second, "hello")):
        if manifest == second and greeting == "hello":
            up.run("kubectl", "rollout", "undo", f"{kind}/web")
        else:
            up.run("kubectl", "apply", side, "--filename=-", stdin=manifest)
        before = wait_for_greeting(up, kind, greeting)
        assert up.run("kubectl", "diff", side, "--filename=-", stdin=manifest) == ""
        applied = json.loads(up.run("kubectl", "apply", side, "--filename=-", "--output=json", stdin=manifest))
        assert applied["items"][2]["metadata"]["generation"] == before["metadata"]["generation"]


def test_helm_upgrades_and_rolls_back(up: Up, tmp_path: Path) -> None:
    chart = tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    template = MANIFEST.replace("hello", '"{{ .Values.greeting }}"').replace("latest", "{{ .Values.tag }}")
    (chart / "templates/web.yaml").write_text(template)

    def upgrade(greeting: str, tag: str) -> None:
        up.run("helm", "upgrade", "--install", "web", str(chart), f"--set=greeting={greeting},tag={tag}", "--wait")

    def read_revision(greeting: str) -> str:
        annotations = wait_for_greeting(up, "deployment", greeting)["metadata"]["annotations"]
        return annotations["deployment.kubernetes.io/revision"]

    upgrade("hello", "a")
    upgrade("salut", "b")
    assert read_revision("salut") == "2"
    upgrade("salut", "b")
    assert read_revision("salut") == "2"
    up.run("helm", "rollback", "web", "1", "--wait")
    assert read_revision("hello") == "3"
    upgrade("ciao", "a")
    up.run("kubectl", "rollout", "undo", "deployment/web")  # needs the revision for which Helm has waited
    assert read_revision("hello") == "5"
    upgrade("ciao", "a")
    assert read_revision("hello") == "5"
    up.run("helm", "uninstall", "web")
    wait_until(lambda: not up.run("kubectl", "get", "configmaps,secrets", "--selector=k8sfromscratch.io/copy-for"))
