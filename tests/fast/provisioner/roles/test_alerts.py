"""The setting `alerts`: its errors, its objects, and its secrets. `real/provisioner/alerts` runs the programs."""

import base64
import re
from pathlib import Path
from typing import Any

import pytest
import yaml
from pydantic import ValidationError

from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.machine_tool.objects import is_removed
from k8sfromscratch.provisioning.check.decisions.alert_delivery import count_accepted, judge_failures
from k8sfromscratch.provisioning.cluster.alerts import build_files, render_rules
from k8sfromscratch.provisioning.model.cluster_file import describe_input
from k8sfromscratch.provisioning.model.settings import ClusterSettings, describe_problem
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.roles.addons import render_addons
from tests.support.deploys.run import build_hosts, cluster_data, describe_machines

URL = "https://hooks.example.org/s3cret"
ALERTS = {"webhook": URL}
MAIL = {"server": "smtp.example.org:587", "sender": "a@example.org", "to": ["b@example.org"]}


def render(folder: Path, **settings: Any) -> dict[str, str]:
    master, _ = describe_machines(build_hosts(cluster_data(folder, **settings)))
    return {name: text for name, text in render_addons(master).items() if name in ("monitoring", "prometheus-login")}


def index(texts: dict[str, str]) -> dict[str, Any]:
    manifests = [manifest for text in texts.values() for manifest in read_manifests(text)]
    return {f"{manifest['kind']}/{manifest['metadata']['name']}": manifest for manifest in manifests}


@pytest.mark.parametrize(
    ("alerts", "problem"),
    [
        (URL, "alerts: a section with fields is needed"),
        ({"heartbeat": URL}, "`webhook` or `mail` is needed"),
        ({"webhook": "hooks.example.org/s3cret"}, "alerts.webhook: a URL such as"),
        ({"webhook": "ftp://example.org/s3cret"}, "a URL such as"),
        ({"webhook": "https://example.org:99999/s3cret"}, "a URL such as"),
        ({"webhook": f"{URL}%zz"}, "a URL such as"),
        ({"webhook": URL, "heartbeat": f"{URL} x"}, "alerts.heartbeat: a URL such as"),
        ({"webhook": __file__}, "exactly one line"),
        ({"webhook": URL, "ca_file": __file__}, "contains no certificate"),
        ({"mail": "smtp://a:s3cret@example.org"}, "alerts.mail: a section with fields"),
        ({"mail": MAIL | {"server": "a:s3cret@example.org"}}, "a host and a port"),
        ({"mail": MAIL | {"to": "{{.x}}@example.org"}}, "a mail address"),
        ({"mail": MAIL | {"user": "a"}}, "belong together"),
        ({"mail": MAIL | {"user": "a", "password_file": "s3cret"}}, "password_file: the file cannot be read"),
        ({"mail": MAIL | {"user": "a", "password": "s3cret"}}, "alerts.mail.password: Extra inputs"),
    ],
)
def test_an_error_names_the_field_and_no_secret(alerts: Any, problem: str) -> None:
    with pytest.raises(ValidationError) as raised:
        ClusterSettings.model_validate({"alerts": alerts})
    message = "".join(describe_problem(error) + describe_input(error) for error in raised.value.errors())
    assert problem in message and "s3cret" not in message


def test_secrets_can_be_files_and_a_password_needs_tls(tmp_path: Path) -> None:
    (tmp_path / "url").write_text(f"{URL}\r\n")
    (tmp_path / "password").write_text(" s3cret \n")
    mail = MAIL | {"user": "a", "password_file": str(tmp_path / "password")}
    settings = ClusterSettings.model_validate({"alerts": {"webhook": str(tmp_path / "url"), "mail": mail}})
    assert "s3cret" not in settings.model_dump_json()
    people = yaml.safe_load(build_files(settings)["alertmanager.yml"])["receivers"][0]
    assert (people["webhook_configs"][0]["url"], people["email_configs"][0]["auth_password"]) == (URL, " s3cret ")
    with pytest.raises(ValidationError, match="a login needs `tls`"):
        ClusterSettings.model_validate({"alerts": {"mail": mail | {"tls": False}}})


def test_only_the_secret_has_the_url_and_a_new_one_starts_new_pods(tmp_path: Path) -> None:
    texts = render(tmp_path, alerts=ALERTS)
    objects = index(texts)
    assert URL in base64.b64decode(objects["Secret/alerts"]["data"]["alertmanager.yml"]).decode()
    assert "s3cret" not in texts["monitoring"] and "kind: Secret" not in texts["monitoring"]
    assert objects["Deployment/alerts"]["spec"]["replicas"] == 2
    assert texts == render(tmp_path, alerts=ALERTS)
    assert objects["Deployment/alerts"] != index(render(tmp_path, alerts={"webhook": f"{URL}2"}))["Deployment/alerts"]


def test_alerts_and_monitoring_do_not_change_each_other(tmp_path: Path) -> None:
    """A changed pod or claim of Prometheus would lose its data."""
    monitoring = {"monitoring": True, "monitoring_disk_gb": 8}
    both = index(render(tmp_path, alerts=ALERTS, **monitoring))
    assert not any(map(is_removed, both.values()))
    for settings, absent in ((monitoring, "/alerts"), ({"alerts": ALERTS}, "/prometheus")):
        alone = index(render(tmp_path, **settings))
        assert alone.keys() == both.keys()
        removed = {name for name, manifest in alone.items() if is_removed(manifest)}
        assert removed == {name for name in both if absent in name and not re.search("Role|Account", name)}
        assert all(alone[name] == both[name] for name in alone.keys() - removed)


def test_the_guide_lists_each_alert() -> None:
    rules = re.findall(r"- alert: (\w+)", render_rules(ClusterSettings(), shares_disk=False))
    guide = (ROOT / "docs/howto/observability/alerts.md").read_text()
    assert {*rules} == {*re.findall(r"(?m)^\| `([A-Z]\w+)`", guide)}


def test_an_external_etcd_has_no_alert() -> None:
    settings = ClusterSettings.model_validate({"external_etcd": {"endpoints": ["http://192.0.2.50:2379"]}})
    assert "etcd" not in render_rules(settings, shares_disk=False).lower()


def test_a_test_alert_counts_only_its_own_receiver() -> None:
    metrics = """alertmanager_notification_requests_total{integration="webhook",receiver_name="test"} 3
alertmanager_notification_requests_failed_total{integration="webhook",receiver_name="test"} 3
alertmanager_notification_requests_total{integration="webhook",receiver_name="people"} 1"""
    assert [count_accepted(metrics, (name, "webhook")) for name in ("test", "people")] == [0, 1]
    log = r'''msg="Notify attempt failed" receiver=test integration=email[0] attempts=1 err="dial \"a\": refused"
err="test/webhook[0]: notify retry canceled after 1 attempts: unexpected status code 404: /s3cret; test/email[0]: notify retry canceled after 7 attempts: dial \"b\": refused"'''  # noqa: E501
    channels = {"webhook": ("test", "webhook"), "mail": ("test", "email"), "heartbeat": ("test-heartbeat", "webhook")}
    assert [finding.cause for finding in judge_failures(channels, log)] == [
        "alerts.webhook has not accepted the test alert (unexpected status code 404)",
        'alerts.mail has not accepted the test alert (dial "b": refused)',
        "alerts.heartbeat has not accepted the test alert (no response)",
    ]


def test_an_alert_names_the_failed_node_and_not_that_of_the_controller_manager(tmp_path: Path) -> None:
    configuration = yaml.safe_load(index(render(tmp_path, alerts=ALERTS))["ConfigMap/alerts"]["data"]["prometheus.yml"])
    jobs = [job["job_name"] for job in configuration["scrape_configs"] if job.get("honor_labels")]
    assert jobs == ["kube-controller-manager"]
