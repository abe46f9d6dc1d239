"""nginx connects to cluster IPs, so that a change of pods needs no new configuration. Shares become percentages."""

import pytest

from k8sfromscratch.components.ingress.decisions.gateways.streams import list_shares
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup, find_servers

SLICE = {"ports": [{"name": "tls", "port": 8443}], "endpoints": [{"addresses": ["10.0.1.2"]}]}


@pytest.mark.parametrize(
    ("address", "servers"),
    [
        ("10.96.0.7", ("10.96.0.7:443",)),
        ("fd00::7", ("[fd00::7]:443",)),
        ("None", ("10.0.1.2:8443",)),
    ],
)
def test_headless_services_need_their_endpoints(address, servers):
    service = {"spec": {"clusterIP": address}}
    cluster = ObjectLookup(lambda *_: service, lambda *_: [SLICE], lambda *_: None)
    assert find_servers(cluster, "default", "web", {"port": 443, "name": "tls"}) == servers


@pytest.mark.parametrize(
    ("weights", "shares"),
    [
        ((1,), "* a.0"),
        ((1, 2), "33.33% a.0 * a.1"),
        ((1, 1000000), "* a.1"),
        ((1, 0, 1), "50.00% a.0 * a.2"),
        ((0,), "* rejected"),
        ((), "* rejected"),
    ],
)
def test_shares(weights, shares):
    backends = [{"name": f"a.{number}", "weight": weight} for number, weight in enumerate(weights)]
    found = list_shares({"backends": backends, "weight": sum(weights)}, {"a.0", "a.1", "a.2"})
    assert " ".join(f"{share} {name}" for share, name in found) == shares
