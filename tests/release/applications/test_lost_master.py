"""A client notices that its apiserver has stopped without closing a connection. Collected with several masters.

Over HTTP/2, client-go sends a ping after 30 s of silence, and waits 15 s for the response. The page of results has the time.
"""

import re
import time
from collections import Counter

import pytest

from k8sfromscratch.tools.testing.machines import Machines
from tests.support.applications.application import Application, is_ready, try_request
from tests.support.provisioner.lab.workloads import service, web


def count_connections(app: Application) -> Counter[str]:
    """Returns the number of Traefik's connections to each master, from the address translations of its node."""
    (pod,) = app.pods("app!=web")
    table = app.lab.ssh(pod["spec"]["nodeName"], "cat /proc/net/nf_conntrack")
    addresses = re.findall(rf"ESTABLISHED src={pod['status']['podIP']} .* src=(\S+) \S+ sport=6443 ", table)
    masters = {app.lab.node_address(master): master for master in app.lab.masters}
    return Counter(masters[address] for address in addresses)


@pytest.mark.application("traefik")
def test_traefik_after_a_power_loss(app: Application, kfs_machines: Machines, request: pytest.FixtureRequest) -> None:
    """Serves a new Ingress after its master, one of three, has lost its power."""
    lab = app.lab
    app.deploy(web("web", replicas=1), service("web"))
    # The lost master might announce the Service's external address, so the test uses a worker's port.
    url = f"http://{lab.node_address(lab.workers[0])}:{app.get('service/traefik')['spec']['ports'][0]['nodePort']}"

    def is_served(through: Application, name: str) -> bool:
        # Writes fail while etcd elects a leader, so each attempt repeats them. Traefik needs three watches to see them.
        for words in (
            ("expose", "deployment/web", f"--name={name}"),
            ("create", "ingress", name, "--class=traefik", f"--rule={name}.test/*={name}:8080"),
        ):
            through.kubectl(*words, "--request-timeout=5s", check=False)
        return try_request(url, Host=f"{name}.test").startswith("web-")

    app.wait_until(is_served, app, "before")
    connections = count_connections(app)
    assert len(connections) == 1, f"Traefik's watch of Ingresses may use any of these masters: {connections}"
    (lost,) = connections
    remaining = Application(lab.through(next(master for master in lab.masters if master != lost)), app.name)
    start_s = time.monotonic()
    with kfs_machines.cut_power(lost):
        app.wait_until(is_served, remaining, "after")
        stale_s = time.monotonic() - start_s
    app.wait_until(is_ready, lab.through(lost))
    request.node.user_properties.append(("after", f"{stale_s:.0f} s"))  # `record_property` warns with --junitxml
