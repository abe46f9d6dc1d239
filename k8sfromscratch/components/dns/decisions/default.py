"""The default Corefile of the cluster's DNS server."""

from collections.abc import Sequence


def build_corefile(cluster_domain: str) -> str:
    """Returns the default Corefile: kubeadm's, and imports from the ConfigMap `coredns-custom`."""
    return f"""\
.:53 {{
    errors
    health {{
        lameduck 5s
    }}
    ready
    kubernetes {cluster_domain} in-addr.arpa ip6.arpa {{
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 30
    }}
    prometheus :9153
    forward . /etc/resolv.conf {{
        max_concurrent 1000
    }}
    cache 30 {{
        disable success {cluster_domain}
        disable denial {cluster_domain}
    }}
    loop
    reload
    loadbalance
    import custom/*.override
}}
import custom/*.server
"""


def build_name_block(name: str, addresses: Sequence[str]) -> str:
    """Returns a server block for one name. It leaves the directive `hosts` of the main block to the user."""
    lines = "".join(f"        {address} {name}\n" for address in addresses)
    return f"{name}:53 {{\n    hosts {{\n{lines}    }}\n}}\n"
