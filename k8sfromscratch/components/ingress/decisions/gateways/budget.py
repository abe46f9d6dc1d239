"""Limits the size of the tables for routes. They share 16 MiB of nginx's memory with the endpoints of all backends.

If the tables did not fit, nginx would get no new endpoints for any Ingress or route.
"""

from collections import Counter
from dataclasses import dataclass, field

from k8sfromscratch.components.ingress.decisions.gateways.lua_table import encode_lua
from k8sfromscratch.components.ingress.decisions.gateways.rules import Compiled

MIB = 2**20
TOTAL_BYTES_MAX = 6 * MIB
NAMESPACE_BYTES_MAX = 2 * MIB
HOST_BYTES = 300
"""The longest host name with its empty tables."""


@dataclass(slots=True)
class Budget:
    """The bytes that the routes of each namespace use. Older routes must come first."""

    _used: Counter[str] = field(default_factory=Counter)
    _total: int = 0

    def take(self, namespace: str, compiled: Compiled, hostnames: list[list[str]]) -> str:
        """Reserves the room for a route with these host names at each listener. Returns "", or why it does not fit."""
        actions = len(encode_lua([rule.action for rule in compiled.rules]))
        matches = [[m.kind, m.path, m.method, m.headers, m.queries] for rule in compiled.rules for m in rule.matches]
        host = HOST_BYTES + len(encode_lua(matches))
        size = sum(actions + host * len(names) for names in hostnames)
        if self._used[namespace] + size > NAMESPACE_BYTES_MAX:
            return _describe("the routes of this namespace", NAMESPACE_BYTES_MAX)
        if self._total + size > TOTAL_BYTES_MAX:
            return _describe("all routes", TOTAL_BYTES_MAX)
        self._used[namespace] += size
        self._total += size
        return ""


def _describe(routes: str, limit_bytes: int) -> str:
    return f"{routes} would need more than {limit_bytes // MIB} MiB; use fewer host names, or fewer or shorter matches"
