"""Packs addresses and ports into the subsets of an Endpoints object.

Ports that the same addresses serve form one subset. Sorting makes the result independent of the input's order:

    a serves 80 and 90, b serves 80    ->    a, b: 80 | a: 90

Ports with the same name are in different subsets, because an EndpointSlice can have each name only once.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from k8sfromscratch.api.objects import Object


def pack_subsets(entries: Iterable[tuple[Object, bool, Sequence[Object]]]) -> list[Object]:
    """Returns the subsets for entries of an EndpointAddress, its readiness and its EndpointPorts, which may be empty.

    An address that is repeated for a port is ready only if all its entries are.
    """
    addresses: dict[tuple[str, str], Object] = {}
    ports: dict[tuple[object, ...], Object] = {}
    served: dict[tuple[object, ...], dict[tuple[str, str], bool]] = {}
    for address, is_ready, own_ports in entries:
        identity = address["ip"], (address.get("targetRef") or {}).get("uid", "")
        addresses.setdefault(identity, address)
        for port in own_ports or [{}]:
            key = port.get("name", ""), port.get("protocol", "TCP"), port.get("port", 0), port.get("appProtocol", "")
            ports[key] = port
            readiness = served.setdefault(key, {})
            readiness[identity] = is_ready and readiness.get(identity, True)
    groups: dict[tuple[tuple[tuple[tuple[str, str], bool], ...], int], list[Object]] = {}
    namesakes: Counter[object] = Counter()
    for port_key in sorted(served):
        members, name = tuple(sorted(served[port_key].items())), port_key[0]
        groups.setdefault((members, namesakes[members, name]), []).append(ports[port_key])
        namesakes[members, name] += 1
    subsets = [
        {
            "addresses": [addresses[identity] for identity, is_ready in members if is_ready],
            "notReadyAddresses": [addresses[identity] for identity, is_ready in members if not is_ready],
            "ports": [port for port in shared if port],
        }
        for (members, _), shared in groups.items()
    ]
    return [{part: value for part, value in subset.items() if value} for subset in subsets]
