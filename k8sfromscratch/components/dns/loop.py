"""Detects that other name servers forward our queries back to us: the Corefile's directive `loop`.

The server sends a query with a random name to the other name servers. If this query arrives from outside, there is a
loop. A typical reason is a resolv.conf that names a local resolver, which asks the cluster's DNS. The server then stops
forwarding, because each query would run until the memory is exhausted. The cluster's own names still work.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.protocols.dns.message import Query
from k8sfromscratch.core.protocols.dns.names import Name, format_name
from k8sfromscratch.core.protocols.dns.records import HINFO, IN

log = logging.getLogger(__name__)

DELAY_S = 0.5
"""The listeners must be open when the query returns."""


class LoopDetector:
    """Detects loops of one server block."""

    def __init__(self, env: Env, zone: Name, on_loop: Callable[[str], None]) -> None:
        self._probe: Name = (str(env.rng.getrandbits(63)), str(env.rng.getrandbits(63)), *zone)
        self._on_loop = on_loop
        self._is_sent = False
        self.message = ""
        """Description of the loop, or empty."""

    def is_loop(self, query: Query) -> bool:
        """Returns whether a loop is known, or detected by this query."""
        if not self.message and self._is_sent and query.name == self._probe:
            zone = format_name(self._probe[2:])
            self.message = (
                f'Loop detected for zone "{zone}": the name servers of `forward` send queries back to this server. See'
                " https://coredns.io/plugins/loop#troubleshooting"
            )
            log.error("plugin/loop: %s", self.message)
            self._on_loop(self.message)
        return bool(self.message)

    async def probe(self, forward: Callable[[Query], Awaitable[object]]) -> None:
        """Sends the query to the other name servers."""
        await asyncio.sleep(DELAY_S)
        self._is_sent = True
        await forward(Query(0, self._probe, b"", HINFO, IN, True, 512, edns=False))
