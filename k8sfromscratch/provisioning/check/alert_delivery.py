"""Sends a test alert through one Alertmanager, for `kfs cluster check --test-alert`.

Alertmanager listens only inside its pod, so the requests run there. `decisions.alert_delivery` reads the results.
"""

import json
from collections.abc import Mapping

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import Clock
from k8sfromscratch.provisioning.check.decisions.alert_delivery import Channel, count_accepted, judge_failures
from k8sfromscratch.provisioning.cluster.alerts import TEST, TEST_ALERT, TEST_HEARTBEAT
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.manifests.connection import NoCluster, connect
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.model.sections.alerts import Alerts

PODS = "/api/v1/namespaces/monitoring/pods"
WGET = ("busybox", "wget", "-q", "-Y", "off", "-O", "-")
URL = "http://127.0.0.1:9093"
DELIVERY_S = 40
"""A new Alertmanager waits 10 s for its peer, the second one 15 s for the first, and a request may take 10 s."""


def list_channels(alerts: Alerts) -> dict[str, Channel]:
    channels = {"webhook": (TEST, "webhook"), "mail": (TEST, "email"), "heartbeat": (TEST_HEARTBEAT, "webhook")}
    return {field: channel for field, channel in channels.items() if getattr(alerts, field)}


def send_test_alert(master: Machine, alerts: Alerts) -> list[Finding]:
    """Returns no finding if all receivers have accepted the alert."""
    try:
        with connect(master) as kubeconfig:
            api = Api(kubeconfig)
            for pod in api.list_items(f"{PODS}?labelSelector=app.kubernetes.io/name%3Dalerts"):
                if is_condition_true(pod, "Ready") and not is_deleting(pod):
                    path = f"{PODS}/{pod['metadata']['name']}"
                    return deliver(api, path, list_channels(alerts), master.data.cluster_name, master.deployment.clock)
        return [_describe_unsent("no pod of Deployment/alerts is ready")]
    except (NoCluster, ToolError, OSError) as error:
        return [_describe_unsent(str(error))]


def _describe_unsent(problem: str) -> Finding:
    remedy = f"{APPLY}, and then `kfs why deployment/alerts --namespace monitoring`"
    return Finding("alerts", "", f"the test alert cannot be sent ({problem})", remedy, is_isolated=True)


def deliver(api: Api, pod: str, channels: Mapping[str, Channel], cluster: str, clock: Clock) -> list[Finding]:
    """`pod` is a path of the API. Raises ToolError and OSError."""

    def count() -> dict[str, int]:
        metrics = api.execute(pod, [*WGET, f"{URL}/metrics"], "alertmanager")
        return {field: count_accepted(metrics, channel) for field, channel in channels.items()}

    before = count()
    alert = {
        "labels": {"alertname": TEST_ALERT, "cluster": cluster, "severity": "info", "time": clock.now().isoformat()},
        "annotations": {"summary": "This is a test from `kfs cluster check`. Nothing has failed."},
    }
    request = ("--header", "Content-Type: application/json", "--post-data", json.dumps([alert]))
    api.execute(pod, [*WGET, *request, f"{URL}/api/v2/alerts"], "alertmanager")
    for _ in clock.repeat(DELIVERY_S, 1):
        missing = {field: channels[field] for field, accepted in count().items() if accepted <= before[field]}
        if not missing:
            return []
    log = api.request_text("GET", f"{pod}/log?container=alertmanager&sinceSeconds={2 * DELIVERY_S}")
    return list(judge_failures(missing, log or ""))
