"""External names may only have addresses outside of the cluster."""

import pytest

from k8sfromscratch.components.ingress.decisions.ingresses.external import is_external, list_networks

NODE = {
    "spec": {"podCIDRs": ["10.244.1.0/24", "fd00:1::/64"]},
    "status": {
        "addresses": [
            {"type": "InternalIP", "address": "192.0.2.10"},
            {"type": "Hostname", "address": "a"},
            {"type": "ExternalIP", "address": "invalid"},
            {"type": "ExternalIP", "address": "0.0.0.0/0"},
            {"address": "without a type"},
        ]
    },
}


@pytest.mark.parametrize(
    ("address", "wanted"),
    [
        ("198.51.100.1", True),
        ("10.0.0.1", True),
        ("2001:db8::1", True),
        ("64:ff9b::c633:6401", True),
        ("127.0.0.1", False),
        ("127.9.9.9", False),
        ("0.0.0.0", False),
        ("169.254.169.254", False),
        ("224.0.0.1", False),
        ("255.255.255.255", False),
        ("::1", False),
        ("::", False),
        ("fe80::1%eth0", False),
        ("::ffff:127.0.0.1", False),
        ("::ffff:192.0.2.10", False),
        ("64:ff9b::7f00:1", False),
        ("::7f00:1", False),
        ("192.0.2.10", False),
        ("10.244.1.7", False),
        ("fd00:1::7", False),
        ("10.96.0.1", False),
    ],
)
def test_addresses(address, wanted):
    """10.96.0.1 is a cluster IP."""
    assert is_external(address, list_networks([NODE, {}]), {"10.96.0.1"}.__contains__) == wanted
