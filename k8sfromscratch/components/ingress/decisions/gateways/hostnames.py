"""Compares the hostnames of listeners and routes.

A hostname is exact (`a.example.com`), or a wildcard (`*.example.com`) for all names below a domain, with any number of
labels. "" stands for all names.
"""

from collections.abc import Sequence


def covers(pattern: str, hostname: str) -> bool:
    """Returns whether `pattern` includes all names for which `hostname` stands."""
    return not pattern or pattern == hostname or (pattern.startswith("*.") and hostname.endswith(pattern[1:]))


def intersect(listener: str, hostnames: Sequence[str]) -> list[str]:
    """Returns the hostnames of a route at a listener, or an empty list if they have no name in common.

    `intersect("*.example.com", ["a.example.com", "*.com"])` returns `["a.example.com", "*.example.com"]`.
    """
    common = []
    for hostname in hostnames or [""]:
        if covers(listener, hostname):
            common.append(hostname)
        elif covers(hostname, listener):
            common.append(listener)
    return list(dict.fromkeys(common))
