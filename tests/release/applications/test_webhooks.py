"""Programs with admission webhooks. Each labels new ConfigMaps, and rejects those with the color red."""

import base64
import json
import subprocess

import pytest

from tests.support.applications.application import Application

CONFIGURATIONS = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")


def create_color(app: Application, color: str) -> subprocess.CompletedProcess[bytes]:
    metadata = {"generateName": f"{color}-", "namespace": app.name, "labels": {"app": "colors"}}
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"color": color}}
    return app.lab.kubectl_result("create", "--filename=-", "--output=json", stdin=json.dumps(config_map))


def check_webhooks(app: Application, server: Application) -> None:
    """`server` is the namespace of the webhook's pods. Only the first request may come too early."""
    app.wait_until(lambda: b"red is not allowed" in create_color(app, "red").stderr, timeout_s=60)
    for _ in server.around_restart():
        accepted = create_color(app, "green")
        assert accepted.returncode == 0, accepted.stderr
        assert json.loads(accepted.stdout)["metadata"]["labels"]["checked-by"] == app.name
        assert b"red is not allowed" in create_color(app, "red").stderr


@pytest.mark.application("kopf")
def test_kopf(app: Application) -> None:
    """Registers two webhooks with its pod's address and a self-signed certificate, and serves them (aiohttp)."""
    try:
        check_webhooks(app, app)
    finally:
        app.lab.kubectl("delete", ",".join(CONFIGURATIONS), "colors.example.com", "--ignore-not-found")


@pytest.mark.application("opa")
def test_open_policy_agent(app: Application) -> None:
    """Serves two webhooks through a Service, with an Ed25519 certificate (Go's HTTP server)."""
    bundle = base64.b64encode(app.run("deployment/opa", "cat", "/tmp/tls.crt").encode()).decode()
    patch = [{"op": "add", "path": "/webhooks/0/clientConfig/caBundle", "value": bundle}]
    for resource in CONFIGURATIONS:
        app.lab.kubectl("patch", resource, "application-opa", "--type=json", f"--patch={json.dumps(patch)}")
    check_webhooks(app, app)


@pytest.mark.application("pepr")
def test_pepr(app: Application) -> None:
    """Installs a module with its own CA and two webhooks by server-side apply, and serves them (Node.js)."""
    server = Application(app.lab, "pepr-system")
    try:
        app.run("deployment/pepr", "sh", "-c", "cp /module/* . && pepr deploy --yes --image=pepr:1.1.4")
        check_webhooks(app, server)
    finally:
        resources = ",".join((*CONFIGURATIONS, "clusterroles", "clusterrolebindings"))
        app.lab.kubectl("delete", resources, "pepr-colors", "--ignore-not-found")
        app.lab.kubectl("delete", "namespace/pepr-system", "crd/peprstores.pepr.dev", "--ignore-not-found")
