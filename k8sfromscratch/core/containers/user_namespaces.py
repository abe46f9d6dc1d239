"""Selects the node's user and group IDs for pods with `hostUsers: false` (KEP-127).

Each pod gets 65,536 IDs that no other pod of the node has. The first of them is root in the pod:

    pod a    0 … 65535    ─►  on the node   65536 … 131071
    pod b    0 … 65535    ─►  on the node  131072 … 196607

An administrator restricts the IDs with a line for the user `kubelet` in /etc/subuid and /etc/subgid.
"""

import json
import zlib
from collections.abc import Collection
from itertools import chain

from k8sfromscratch.core.containers.environment import ConfigError

IDS_PER_POD = 1 << 16
ALL_IDS = range(IDS_PER_POD, (1 << 32) - IDS_PER_POD, IDS_PER_POD)
"""The first IDs that pods can get. Smaller IDs belong to the node, and the largest 32-bit number is no valid ID."""
USUAL_RANGES = 110
"""Upstream draws one of as many ranges as a node has pods by default."""
USER = "kubelet"


def find_allowed_ids(subuid: str, subgid: str) -> range:
    """Returns the first IDs that pods can get. The arguments are the contents of the two files. Raises ConfigError."""
    users, groups = ([line for line in text.split() if line.startswith(f"{USER}:")] for text in (subuid, subgid))
    if not users and not groups:
        return ALL_IDS
    numbers = users[0].split(":")[1:] if len(users) == 1 and users == groups else []
    if len(numbers) != 2 or not all(number.isdecimal() for number in numbers):
        raise ConfigError(f"/etc/subuid and /etc/subgid must each contain the same single line {USER}:FIRST:COUNT")
    first, count = map(int, numbers)
    if first not in ALL_IDS or count == 0 or count % IDS_PER_POD:
        raise ConfigError(f"/etc/subuid: the numbers in {users[0]} must be positive multiples of {IDS_PER_POD}")
    return range(first, min(first + count, ALL_IDS.stop), IDS_PER_POD)


def select_first_id(allowed: range, used: Collection[int], uid: str) -> int:
    """Returns a first ID that no pod uses. Raises ConfigError if all are used.

    The pod's UID decides where the search begins, so a pod rarely gets the IDs of its predecessor or of another node's pod.
    """
    start = zlib.crc32(uid.encode()) % min(len(allowed), USUAL_RANGES)
    for first in chain(allowed[start:], allowed[:start]):
        if first not in used:
            return first
    raise ConfigError(
        f"other pods use all {len(allowed)} ranges of IDs for user namespaces; extend /etc/subuid and /etc/subgid"
    )


def encode_record(first_id: int) -> bytes:
    """Returns the content of the pod's file `userns`, in the format of upstream's kubelet."""
    mappings = [{"hostId": first_id, "containerId": 0, "length": IDS_PER_POD}]
    return json.dumps({"uidMappings": mappings, "gidMappings": mappings}).encode()


def decode_record(content: bytes) -> int | None:
    """Returns the pod's first ID, or None if the content is no record."""
    try:
        return int(json.loads(content)["uidMappings"][0]["hostId"])
    except (ValueError, LookupError, TypeError):
        return None
