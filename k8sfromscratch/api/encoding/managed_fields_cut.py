"""Decodes an object without `metadata.managedFields`, which are half of a pod's JSON and two thirds of its dicts.

    {"kind":"Pod","metadata":{"labels":{…},"managedFields":[{…},{…}],"name":"web-1","uid":"…"},"spec":{…}}
                                           └──────── cut ───────────┘

Our apiserver writes `metadata` first, and sorts its keys. A quote in a string is escaped, so the texts below can only be
keys. The first `uid` follows the object's own `managedFields`, and precedes those of templates.
"""

from contextlib import suppress
from typing import Any

import orjson

_START, _END, _UID = b',"managedFields":[{', b'}],"name":"', b'"uid":"'


def decode_trimmed(encoded: bytes) -> Any:
    """Decodes an object, or a watch event with one. The result keeps `managedFields` if the keys have another order.

    Raises orjson.JSONDecodeError.
    """
    uid = encoded.find(_UID)
    start = encoded.find(_START, 0, uid) if uid > 0 else -1
    end = (
        encoded.find(_END, start, uid)
        if start > 0 and encoded.find(b'"metadata":{"resourceVersion"', 0, 160) > 0
        else -1
    )
    if end > 0:
        with suppress(orjson.JSONDecodeError):  # a client has stored such text in `fieldsV1`
            return orjson.loads(encoded[:start] + encoded[end + 2 :])
    return orjson.loads(encoded)
