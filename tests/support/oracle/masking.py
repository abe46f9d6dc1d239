"""Removes from objects what differs by chance: generated names, hashes, UIDs, times and addresses."""

import json
import re
from typing import Any

from k8sfromscratch.api.objects import Object
from tests.support.oracle.objects import get_image

_LETTER = "[bcdfghjklmnpqrstvwxz2456789]"
_MASKS = tuple(
    (re.compile(pattern), mask)
    for pattern, mask in (
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
        (r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "<time>"),
        (r"10\.(244|96)\.\d+\.\d+", "<ip>"),
        (rf'(pods \\"[^"]*-){_LETTER}{{5}}\\"', r'\1*\\"'),  # a pod that the apiserver has rejected
        (r'"nodePort": \d+', '"nodePort": 1'),
    )
)


class Masks:
    """Learns the random names of a scenario. `d-5f6c7b8d9-x2x4z` becomes `d-<v1>-*` if its template has the image `v1`."""

    def __init__(self, namespace: str) -> None:
        self._prefix = f"{namespace}."
        self._names: dict[str, str] = {}

    def learn(self, kind: str, obj: Object) -> None:
        meta = obj["metadata"]
        name = meta["name"]
        if kind == "va":
            self._names[name] = "csi-" + obj["spec"]["nodeName"]
        elif kind in ("rs", "rev") and (found := re.search(rf"-({_LETTER}{{6,10}})$", name)):
            self._names.setdefault(found[1], f"<{get_image(obj.get('data', obj)['spec']['template'])}>")
        elif kind != "event" and name[:-5] and meta.get("generateName", "")[:58] == name[:-5]:
            self._names[name] = name[:-5] + "*"

    def apply(self, value: Any) -> Any:
        text = json.dumps(value)
        for name in sorted(self._names, key=len, reverse=True):
            text = text.replace(name, self._names[name])
        for pattern, mask in _MASKS:
            text = pattern.sub(mask, text)
        return json.loads(text.replace(self._prefix, ""))


def prune(obj: Object) -> Object:
    """Returns an object without empty values, the apiserver's bookkeeping and the kubelet's container statuses.
    Conditions become a map, because their order has no meaning.
    """
    pruned: Object = _prune({**obj, "apiVersion": None, "kind": None}, "")
    return pruned


def _prune(value: Any, field: str) -> Any:
    if isinstance(value, dict):
        kept = (key for key in value if key not in ("managedFields", "resourceVersion", "uid", "containerStatuses"))
        return {key: pruned for key in kept if (pruned := _prune(value[key], key)) not in (None, [], {})}
    if isinstance(value, list) and field == "conditions":
        return {each["type"]: _prune({**each, "type": None}, "") for each in value}
    return [_prune(each, "") for each in value] if isinstance(value, list) else value
