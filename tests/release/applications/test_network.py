"""Proxies and a DNS server follow the cluster's objects."""

import pytest

from tests.support.applications.application import Application, try_request
from tests.support.provisioner.lab.workloads import idle, service, web


@pytest.mark.application("traefik")
def test_traefik(app: Application) -> None:
    """Serves a new Ingress, and writes its status (client-go)."""
    app.deploy(web("web", replicas=1), service("web"))
    address = app.find_address("service/traefik")
    for phase in app.around_restart():
        app.kubectl("create", "ingress", phase, "--class=traefik", f"--rule={phase}.test/*=web:80")
        assert app.find_address(f"ingress/{phase}") == address
        app.wait_until(lambda host: try_request(f"http://{address}", Host=host).startswith("web-"), f"{phase}.test")


@pytest.mark.application("coredns")
def test_coredns(app: Application) -> None:
    """Resolves a new Service for a pod that has no other name server (client-go of 2021)."""
    client, server = idle("client"), app.get("service/coredns")["spec"]["clusterIP"]
    client["spec"] |= {"dnsPolicy": "None", "dnsConfig": {"nameservers": [server]}}
    app.deploy(web("web", replicas=1), client)
    app.wait_for("pod/client", "condition=Ready")
    for phase in app.around_restart():
        app.kubectl("expose", "deployment/web", f"--name={phase}", "--cluster-ip=None")
        app.wait_until(
            lambda url: app.run("client", "wget", "-qO-", url, check=False).startswith("web-"),
            f"http://{phase}.coredns.svc.cluster.local:8080",
        )


@pytest.mark.application("haproxy")
def test_haproxy(app: Application) -> None:
    """Finds new pods in SRV records with its own resolver, and binds port 80 without root."""
    url = f"http://{app.find_address('service/haproxy')}"
    for replicas, _ in enumerate(app.around_restart(), 2):
        app.deploy(web("web", replicas=replicas))
        names = {pod["metadata"]["name"] for pod in app.pods("app=web")}
        app.wait_until(lambda wanted: {try_request(url).strip() for _ in range(6)} == wanted, names)
