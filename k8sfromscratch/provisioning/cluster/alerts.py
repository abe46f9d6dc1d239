"""Converts the setting `alerts` to the rules of Prometheus, and to the files of Alertmanager, which contain secrets.

    Heartbeat ──────────────────► heartbeat        the URL, each minute
    TestAlert ──────────────────► test, test-heartbeat    `check.alert_delivery` reads the counters of these receivers
    the label event="true" ─────► events           webhook and mail, without a message at the alert's end
    all others, also the user's ► people           webhook and mail

`templates/manifests/alerts.yaml.j2` describes the pods, and `templates/alert-rules.yml.j2` has the rules.
"""

from typing import Any

import yaml

from k8sfromscratch.core.backup_status import LATE_S
from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.model.sections.alerts import Alerts, Mail, read_secret, read_url
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.paths import read_user_text

TEST_ALERT = "TestAlert"
TEST = "test"
TEST_HEARTBEAT = "test-heartbeat"
SUBJECT = (
    '[{{ .CommonLabels.cluster }}] {{ if eq .Status "resolved" }}Resolved: {{ end }}'
    "{{ or .CommonAnnotations.summary .CommonLabels.alertname }}"
)
TEXT = """{{ range .Alerts }}{{ .Labels.alertname }} ({{ .Status }}, since {{ .StartsAt.UTC.Format "2006-01-02 15:04:05" }} UTC)
{{ range .Annotations.SortedPairs }}{{ .Name }}: {{ .Value }}
{{ end }}labels:{{ range .Labels.SortedPairs }} {{ .Name }}={{ .Value }}{{ end }}

{{ end }}"""


def render_rules(settings: ClusterSettings, *, shares_disk: bool) -> str:
    """The limits for backups and certificates are those of `kfs cluster check`."""
    jobs = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
    jobs += [] if settings.external_etcd else ["etcd"]
    jobs += [] if settings.kubeadm_join else ["kubelet"]  # kubeadm's kubelets sign their certificates themselves
    return render(
        "alert-rules.yml.j2",
        jobs=jobs,
        shares_disk=shares_disk,
        backup_late_s=LATE_S,
        certificate_left_s=round(settings.certificate_lifetime_hours * 3600 * LEFT_AT_RENEWAL / 2),
    )


def build_files(settings: ClusterSettings) -> dict[str, str]:
    """Returns the text of each file. The result is empty without the setting `alerts`."""
    alerts = settings.alerts
    if alerts is None:
        return {}
    heartbeat = {"webhook_configs": [_build_webhook(alerts.heartbeat, settings, False)]} if alerts.heartbeat else {}
    receivers = {
        "people": _build_receiver(alerts, settings, reports_end=True),
        "events": _build_receiver(alerts, settings, reports_end=False),
        "heartbeat": heartbeat,
        TEST: _build_receiver(alerts, settings, reports_end=False),
        TEST_HEARTBEAT: heartbeat,
    }
    configuration = {
        "global": {"resolve_timeout": "1m"},  # ends a test alert; those of Prometheus contain their end
        "route": _build_route(),
        "receivers": [{"name": name, **receiver} for name, receiver in receivers.items()],
    }
    authority = read_user_text(alerts.ca_file) if alerts.ca_file else ""
    return {"alertmanager.yml": yaml.safe_dump(configuration, sort_keys=False), "ca.crt": authority}


def _build_route() -> dict[str, Any]:
    """Only the first message of a group is sent at once, so each machine and each action has its own group."""
    test = {"matchers": [f"alertname={TEST_ALERT}"], "group_by": ["..."], "group_wait": "0s", "group_interval": "10s"}
    heartbeat = {"group_wait": "0s", "group_interval": "30s", "repeat_interval": "50s"}
    return {
        "receiver": "people",
        "group_by": ["alertname", "node", "namespace", "action", "time"],
        "group_wait": "5s",
        "group_interval": "5m",
        "repeat_interval": "12h",
        "routes": [
            {"receiver": "heartbeat", "matchers": ["alertname=Heartbeat"], **heartbeat},
            {"receiver": TEST, **test, "continue": True},
            {"receiver": TEST_HEARTBEAT, **test},
            {"receiver": "events", "matchers": ["event=true"]},
        ],
    }


def _build_receiver(alerts: Alerts, settings: ClusterSettings, *, reports_end: bool) -> dict[str, Any]:
    return {
        "webhook_configs": [_build_webhook(alerts.webhook, settings, reports_end)] if alerts.webhook else [],
        "email_configs": [_build_mail(alerts.mail, reports_end)] if alerts.mail else [],
    }


def _build_webhook(source: str, settings: ClusterSettings, reports_end: bool) -> dict[str, Any]:
    url = read_url(source)
    webhook: dict[str, Any] = {"url": url, "send_resolved": reports_end, "timeout": "10s"}
    if proxy := (url.lower().startswith("https:") and settings.https_proxy) or settings.http_proxy:
        ranges = map(str, (*settings.pod_ranges, *settings.service_ranges))
        direct = [*settings.no_proxy, ".svc", f".{settings.cluster_domain}", *ranges]
        webhook["http_config"] = {"proxy_url": proxy, "no_proxy": ",".join(direct)}
    return webhook


def _build_mail(mail: Mail, reports_end: bool) -> dict[str, Any]:
    login = {"auth_username": mail.user, "auth_password": read_secret(mail.password_file)} if mail.password_file else {}
    return {
        "smarthost": mail.server,
        "from": mail.sender,
        "to": ", ".join(mail.to),
        **login,
        "require_tls": mail.tls and not mail.server.endswith(":465"),  # it means STARTTLS
        "send_resolved": reports_end,
        "headers": {"Subject": SUBJECT},
        "text": TEXT,
        "html": "",
    }
