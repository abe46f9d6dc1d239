"""A ServiceSLA detects a bad release of a real web server and rolls it back."""

import time

from k8sfromscratch.components.controller_manager.decisions.sla.decision import REQUESTS_MIN
from tests.support.provisioner.lab.fixtures import Namespace
from tests.support.provisioner.lab.workloads import PORT, web

FAILING = f"mkdir -p /tmp/www/cgi-bin && cd /tmp/www && touch index.html && exec httpd -f -p {PORT} -h /tmp/www"
"""The readiness probe requests `/` and succeeds, but the page that clients request is missing."""


def test_a_bad_release_is_rolled_back(namespace: Namespace) -> None:
    good = web("web", replicas=3)
    (container,) = good["spec"]["template"]["spec"]["containers"]
    container["command"] = ["sh", "-c", f"mkdir -p /tmp/www && echo ok > /tmp/www/page && {FAILING}"]
    sla = {
        "apiVersion": "k8sfromscratch.io/v1alpha1",
        "kind": "ServiceSLA",
        "metadata": {"name": "web"},
        "spec": {
            "selector": {"matchLabels": {"app": "web"}},
            "agreement": {"success": "99.9", "averageLatency": "1s", "cost": "0.05/h"},
            "probe": {"path": "/page", "intervalSeconds": 1},
        },
    }
    namespace.apply(good, sla)
    wait = ("wait", "servicesla/web", "--timeout=60s")
    namespace.kubectl(*wait, "--for=condition=AgreementMet", timeout_s=70)

    container["command"] = ["sh", "-c", FAILING]
    deadline = time.monotonic() + 60 * namespace.lab.timeout_factor
    while namespace.get("servicesla", "web")["status"]["requests"] < REQUESTS_MIN:
        assert time.monotonic() < deadline
    namespace.apply(good)
    namespace.kubectl(*wait, "--for=jsonpath={.status.lastAction.type}=RolledBack", timeout_s=70)

    events = ("get", "events", "--field-selector=reason=RolledBack", "--output=wide")
    message = "Rolled Deployment web back from revision 2 to revision 1, because"
    namespace.lab.wait_until(lambda: message in namespace.kubectl(*events), f"an event contains {message!r}")
    (running,) = namespace.get("deployment", "web")["spec"]["template"]["spec"]["containers"]
    assert "echo ok" in running["command"][-1]
