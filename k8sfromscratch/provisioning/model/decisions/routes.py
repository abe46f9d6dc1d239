"""Decides whether a route leads to a certain network, with which a cluster's address range could collide."""

from ipaddress import IPv4Network, IPv6Network

NETWORK_PREFIX_MIN = 8
"""10.0.0.0/8 and fd00::/8 are the widest private networks."""


def is_default_route(destination: IPv4Network | IPv6Network) -> bool:
    """Also returns True for a part of a default route. A VPN overrides the host's one with such parts: 0.0.0.0/1 and
    128.0.0.0/1, or fc00::/7. The narrower routes of a cluster override these in turn.
    """
    return destination.prefixlen < NETWORK_PREFIX_MIN
