"""Gateway API: this host reaches an application through a Gateway with its own address, as the documentation shows."""

import http.client
from contextlib import closing
from pathlib import Path

import yaml

from tests.support.provisioner.lab.fixtures import Lab, Namespace, accepts, in_url, is_routed
from tests.support.provisioner.lab.workloads import service, web

HOST = "web.example"
PAGE = Path(__file__).parents[5] / "docs/howto/network/gateway_api.md"


def fetch(address: str, **headers: str) -> tuple[int, str]:
    """Returns the status, and the name of the pod that answered."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    with closing(http.client.HTTPConnection(in_url(address), timeout=30)) as connection:
        connection.request("GET", "/", headers={"Host": HOST, **named})
        answer = connection.getresponse()
        return answer.status, answer.read().decode().strip()


def test_a_gateway_has_an_address_and_routes_requests(lab: Lab, namespace: Namespace) -> None:
    objects = yaml.safe_load_all(PAGE.read_text().partition("```yaml\n")[2].partition("```")[0])
    applications = [item for name in ("web", "next") for item in (web(name, replicas=1), service(name))]
    namespace.apply(*applications, *objects)
    for name in ("web", "next"):
        namespace.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout_s=70)
    namespace.kubectl("wait", "gateway/front", "--for=condition=Programmed", "--timeout=60s", timeout_s=70)
    address = namespace.kubectl("get", "gateway/front", "-o", "jsonpath={.status.addresses[0].value}")
    lab.wait_until(lambda: accepts(address, 80), "the address is announced")
    lab.wait_until(
        lambda: is_routed(lambda: fetch(address, X_Preview="yes")[0] == fetch(address)[0] == 200),
        "the preview and the main release answer",
        120,
    )
    assert fetch(address, X_Preview="yes")[1].startswith("next-")
    assert {fetch(address)[1].partition("-")[0] for _ in range(200)} == {"web", "next"}
    namespace.kubectl("delete", "gateway/front")
    addresses = ("get", "services", "--all-namespaces", "-o", "jsonpath={.items[*].status.loadBalancer.ingress[0].ip}")
    lab.wait_until(lambda: address not in lab.kubectl(*addresses).split(), "the Gateway's Service is deleted")
