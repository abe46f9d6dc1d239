"""Prometheus of a lab with LAB_MONITORING=1: reachable from the host, reads all components, and finds pods and Services."""

import base64
import json
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

import pytest
import yaml

from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.lab.fixtures import Lab, Namespace

ANNOTATIONS = {"prometheus.io/scrape": "true", "prometheus.io/port": "8080"}
PAGE = "printf 'lab_test_value 42\\n' > /var/www/metrics; exec httpd -f -p 8080 -h /var/www"


class Prometheus:
    def __init__(self, lab: Lab) -> None:
        address = lab.get("--namespace=monitoring", "service", "prometheus")["status"]["loadBalancer"]["ingress"][0]
        self.url = f"http://{address['ip']}:9090"
        login = lab.get("--namespace=monitoring", "secret", "prometheus-login")["data"]
        pair = b":".join(base64.b64decode(login[key]) for key in ("username", "password"))
        self.headers = {"Authorization": f"Basic {base64.b64encode(pair).decode()}"}

    def get(self, path: str, **query: str) -> Any:
        request = urllib.request.Request(f"{self.url}{path}?{urllib.parse.urlencode(query)}", headers=self.headers)
        with urllib.request.urlopen(request, timeout=10) as answer:
            return json.load(answer)["data"]

    def query(self, expression: str) -> list[dict[str, Any]]:
        return list(self.get("/api/v1/query", query=expression)["result"])


@pytest.fixture(scope="module")
def prometheus(lab: Lab) -> Prometheus:
    return Prometheus(lab)


def test_every_component_is_read(lab: Lab, prometheus: Prometheus) -> None:
    def read_jobs() -> dict[str, int]:
        return {item["metric"]["job"]: int(item["value"][1]) for item in prometheus.query("sum by (job) (up)")}

    masters, nodes = len(lab.masters), len(lab.masters) + len(lab.workers)
    expected = {
        **dict.fromkeys(("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"), masters),
        **dict.fromkeys(("kube-proxy", "kubelet", "cadvisor"), nodes),
    }
    until(lambda: expected.items() <= read_jobs().items(), f"not all targets are up: {read_jobs()}")


def test_annotated_pods_and_services_are_found(lab: Lab, prometheus: Prometheus, namespace: Namespace) -> None:
    container = {
        "name": "page",
        "image": "busybox",
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", PAGE],
        "ports": [{"containerPort": 8080}],
    }
    namespace.apply(
        *(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": name, "labels": {"app": name}, "annotations": annotations},
                "spec": {"containers": [container], "terminationGracePeriodSeconds": 0},
            }
            for name, annotations in (("annotated", ANNOTATIONS), ("behind", {}))
        ),
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "web", "annotations": ANNOTATIONS},
            "spec": {"selector": {"app": "behind"}, "ports": [{"port": 80, "targetPort": 8080}]},
        },
    )

    def find() -> set[tuple[str, str]]:
        samples = prometheus.query(f'lab_test_value{{namespace="{namespace.name}"}} == 42')
        return {(item["metric"]["job"], item["metric"]["pod"]) for item in samples}

    wanted = {("kubernetes-pods", "annotated"), ("kubernetes-services", "behind")}
    until(lambda: find() == wanted, f"{find()} instead of {wanted}")


def test_rules_of_the_user_are_loaded(lab: Lab, prometheus: Prometheus) -> None:
    rules = {"groups": [{"name": "mine", "rules": [{"record": "lab:nodes", "expr": "count(up{job='kubelet'})"}]}]}
    in_monitoring = ("--namespace=monitoring",)
    manifest = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "prometheus-rules"},
        "data": {"mine.yaml": yaml.safe_dump(rules)},
    }
    lab.kubectl(*in_monitoring, "apply", "-f", "-", stdin=json.dumps(manifest))

    try:
        until(lambda: prometheus.get("/api/v1/rules")["groups"], "the rules are not loaded")
    finally:
        lab.kubectl(*in_monitoring, "delete", "configmap", "prometheus-rules")


@pytest.mark.parametrize("path", ["/-/quit", "/-/reload"])
def test_a_client_cannot_stop_or_reload_prometheus(prometheus: Prometheus, path: str) -> None:
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.urlopen(
            urllib.request.Request(prometheus.url + path, headers=prometheus.headers, method="POST"), timeout=10
        )
    refusal.value.close()
    assert refusal.value.code == 403


def test_a_client_without_the_password_reads_nothing(prometheus: Prometheus) -> None:
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.urlopen(f"{prometheus.url}/api/v1/query?query=up", timeout=10)
    refusal.value.close()
    assert refusal.value.code == 401
