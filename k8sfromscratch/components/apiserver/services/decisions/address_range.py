"""Proposes addresses of a range for Services that request none.

    10.96.0.0/24    .0         network
                    .1-.16     for Services that define their address, such as the cluster's DNS
                    .17-.254   for all others; if it is full, they also get the lower part
                    .255       broadcast

The division makes it unlikely that an address which a user has chosen is already allocated (KEP-3070). Source:
pkg/registry/core/service/ipallocator.
"""

import itertools
from collections.abc import Callable, Iterator

from k8sfromscratch.core.service_cidrs import Address, Network

_RANDOM_TRIES = 20
"""The number of random attempts before all addresses are tried in order.

In a range that is half full, all of them fail with a probability of one in a million.
"""
_STATIC_MIN, _STATIC_MAX, _STATIC_SHARE = 16, 256, 16


def propose_addresses(network: Network, randrange: Callable[[int, int], int]) -> Iterator[Address]:
    """Yields each address that a Service can have, those of the upper part first. Some occur twice.

    `randrange` has the meaning of `random.Random.randrange`.
    """
    count = network.num_addresses - (2 if network.version == 4 else 1)
    if count < 1:
        return
    static = _count_static_addresses(network)
    first = network.network_address + 1
    guesses = (randrange(static, count) for _ in range(_RANDOM_TRIES))
    for index in itertools.chain(guesses, range(static, count), range(static)):
        yield first + index


def _count_static_addresses(network: Network) -> int:
    """Returns the size of the lower part. Small ranges are not divided."""
    size = network.num_addresses
    return 0 if size <= _STATIC_MIN else min(max(_STATIC_MIN, size // _STATIC_SHARE), _STATIC_MAX)
