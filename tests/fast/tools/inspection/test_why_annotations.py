"""`kfs why` and `kfs history` for workloads with needs or with a configuration history."""

import pytest

from k8sfromscratch.cli.main import main
from k8sfromscratch.core.pods.config_copies import CONFIG_HISTORY
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.controller_manager.fixtures import workload
from tests.support.tools.inspection.why import make_why
from tests.support.tools.inspection.why_annotations import add_service, build


def test_the_chain_of_needs_ends_at_its_cause(cluster: BlockingCluster, capsys: pytest.CaptureFixture[str]) -> None:
    add_service(cluster, "db", "", start_error="ImagePullBackOff")
    for name, needs in {
        "api": "service/db",
        "shop": "service/api",
        "a": "service/db service/b",
        "b": "deployment/a=Available",
        "late": "service/db job/none",
        "odd": "things.example.com/a=Ready",
    }.items():
        add_service(cluster, name, needs)
    cluster.advance(seconds=2)
    why = make_why(cluster, capsys)
    cause, remedy, *_ = why("deployment/shop")
    assert cause.startswith("Deployment shop waits for service/api, which waits for service/db. Service db accepts no")
    assert "image" in cause and remedy == why("service/db")[1]
    assert why("service/a")[0] == (
        "Service a waits forever, because its needs form a cycle: service/b → deployment/a → service/b."
    )
    (pod,) = cluster.list("pods", selector="app=late")
    assert why(f"pod/{pod['metadata']['name']}")[0].endswith(" waits for job/none. job/none does not exist.")
    assert "serves no resource things.example.com" in why("deployment/odd")[0]


def test_the_history_shows_changed_values_but_not_those_of_secrets(
    cluster: BlockingCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    volumes = [{"name": "a", "configMap": {"name": "web"}}, {"name": "b", "secret": {"secretName": "web"}}]
    reading = workload(1, pod_spec={"volumes": volumes})
    cluster.apply([build("ConfigMap", "web"), build("Deployment", "held", {CONFIG_HISTORY: "true"}, spec=reading)])
    cluster.advance(seconds=3)
    cluster.delete("configmap/web")
    cluster.apply(
        build("Deployment", "held", {CONFIG_HISTORY: "true"}, spec=workload(1, pod_spec={"volumes": volumes[:1]}))
    )
    cluster.advance(seconds=3)
    assert make_why(cluster, capsys)("deployment/held")[0] == (
        "Deployment held is not rolled out, because ConfigMap web does not exist."
    )
    cluster.delete("deployment/held")
    cluster.apply(build("Deployment", "web", {CONFIG_HISTORY: "true"}, spec=reading))
    for number in (1, 2):
        data = {"web.conf": f"a = 1\nb = {number}\n", f"key{number}": "x"}
        cluster.apply(
            [build("ConfigMap", "web", data=data), build("Secret", "web", stringData={"key": f"hunter{number}"})]
        )
        cluster.advance(seconds=5)
    assert main(["history", "deployment/web", f"--kubeconfig={cluster.kubeconfig}"]) == 0
    printed = capsys.readouterr().out
    assert printed.splitlines()[:8] == [
        "rollout revision 2",
        "  ConfigMap web: key1: x (removed)",
        "  ConfigMap web: key2: x (added)",
        "  ConfigMap web: web.conf:",
        "    -b = 1",
        "    +b = 2",
        "  Secret web: key: *** → ***",
        "rollout revision 1",
    ]
    assert "hunter" not in printed and "aHVudGVy" not in printed
