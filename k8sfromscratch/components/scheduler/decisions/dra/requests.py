"""The requests of a ResourceClaim, as the allocator needs them.

Each request has one or more options, in the order of preference:

    exactly          one option `gpu`
    firstAvailable   the options `gpu/large` and `gpu/small`
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.api.objects import Object

Request = Sequence["Option"]


@dataclass(frozen=True, slots=True, eq=False)
class Option:
    """Devices that satisfy a request."""

    request: str
    """The name of the request."""
    name: str
    """`REQUEST`, or `REQUEST/SUBREQUEST`."""
    rank: int
    """The place among the options of the request, from 0."""
    device_class: Object
    count: int | None
    """The number of devices, or None for all matching devices."""
    selectors: Sequence[Object]
    tolerations: Sequence[Object]
    capacity: Mapping[str, object]
    """The requested part of a shareable device."""
    has_admin_access: bool
    """True if the request can use devices that are in use, for example for monitoring."""

    def is_named_in(self, names: Collection[str] | None) -> bool:
        """Returns whether a constraint or a configuration with these names applies. No names mean all requests."""
        return not names or self.request in names or self.name in names


def read_requests(claim: Object, classes: Mapping[str, Object]) -> list[Request]:
    """Returns the requests of a claim. All its device classes must exist."""
    return [
        [
            Option(
                request=request["name"],
                name=request["name"] if rank is None else f"{request['name']}/{body['name']}",
                rank=rank or 0,
                device_class=classes[body["deviceClassName"]],
                count=None if body.get("allocationMode") == "All" else int(body.get("count") or 1),
                selectors=body.get("selectors") or (),
                tolerations=body.get("tolerations") or (),
                capacity=(body.get("capacity") or {}).get("requests") or {},
                has_admin_access=bool(body.get("adminAccess")),
            )
            for rank, body in _bodies(request)
        ]
        for request in claim["spec"]["devices"].get("requests") or ()
    ]


def find_class_names(claim: Object) -> Iterable[tuple[str, str]]:
    """Yields (request, device class) for all options of a claim."""
    for request in claim["spec"]["devices"].get("requests") or ():
        for _, body in _bodies(request):
            yield request["name"], body["deviceClassName"]


def has_selectors(claim: Object) -> bool:
    """Returns whether a request has selectors in addition to those of its class."""
    requests = claim["spec"]["devices"].get("requests") or ()
    return any(body.get("selectors") for request in requests for _, body in _bodies(request))


def has_preferences(claim: Object) -> bool:
    """Returns whether a request lists several options, so that nodes differ in how well they satisfy it."""
    return any(
        len(request.get("firstAvailable") or ()) > 1 for request in claim["spec"]["devices"].get("requests") or ()
    )


def _bodies(request: Object) -> Iterable[tuple[int | None, Object]]:
    if request.get("exactly") is not None:
        return ((None, request["exactly"]),)
    return enumerate(request.get("firstAvailable") or ())
