"""Validates the ResourceClaims that a pod names, and the references of its containers to them.

spec.resourceClaims                            containers[].resources.claims
{name: gpu, resourceClaimName: shared}         {name: gpu}                     all devices of the claim
{name: nic, resourceClaimTemplateName: nic}    {name: nic, request: fast}      the devices of one request
"""

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.field import (
    check_required_string,
    check_string,
    duplicate,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    not_found,
    required,
)

_SOURCES = ("resourceClaimName", "resourceClaimTemplateName")

_LISTED_MAX = 32


def validate_pod_claims(spec: Object, path: str) -> list[Cause]:
    """`path` is that of the pod's spec."""
    causes: list[Cause] = []
    for at, entry in iterate_items(spec, "resourceClaims", path):
        causes += check_required_string(f"{at}.name", entry.get("name"), names.check_dns_label)
        named = [key for key in _SOURCES if entry.get(key) is not None]
        if len(named) > 1:
            hint = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            causes.append(invalid(at, entry, hint))
        elif not named:
            hint = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            causes.append(invalid(at, entry, hint))
        for key in named:
            causes += check_string(f"{at}.{key}", entry[key], names.check_dns_subdomain)
    entries = [(f"{at}.name", entry.get("name", "")) for at, entry in iterate_items(spec, "resourceClaims", path)]
    causes += find_duplicates(entries)
    known = {name for _, name in entries if name}
    for key in ("containers", "initContainers"):
        for at, container in iterate_items(spec, key, path):
            causes += _validate_references(container.get("resources") or {}, f"{at}.resources", known)
    if (spec.get("resources") or {}).get("claims"):
        causes.append(forbidden(f"{path}.resources.claims", "claims may not be set for Resources at pod-level"))
    return causes


def _validate_references(resources: Object, path: str, known: set[str]) -> list[Cause]:
    """A container may name several requests of a claim, but not a claim and one of its requests."""
    causes: list[Cause] = []
    seen: set[tuple[str, str]] = set()
    seen_names: set[str] = set()
    for at, reference in iterate_items(resources, "claims", path):
        name, request = reference.get("name") or "", reference.get("request") or ""
        if not name:
            causes.append(required(at))
            continue
        if request:
            causes += check_string(f"{at}.request", request, names.check_dns_label)
        if (name, "") in seen or (not request and name in seen_names):
            causes.append(duplicate(at, name))
        elif (name, request) in seen:
            causes.append(duplicate(at, f"{name}/{request}"))
        seen.add((name, request))
        seen_names.add(name)
        if name not in known:
            # Each cause repeats the names, so it lists them only if they are few.
            shown = (
                ", ".join(sorted(name[: names.DNS_LABEL_LENGTH_MAX] for name in known))
                if len(known) <= _LISTED_MAX
                else "…"
            )
            listed = f": {shown}" if known else " which is empty"
            cause = not_found(at, name)
            hint = f"must be one of the names in pod.spec.resourceClaims{listed}"
            causes.append(Cause(cause.reason, f"{cause.message}: {hint}", at))
    return causes
