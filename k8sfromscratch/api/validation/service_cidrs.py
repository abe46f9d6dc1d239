"""Validates ServiceCIDRs (the address ranges of Services) and IPAddresses (their allocated addresses).

Source: ValidateServiceCIDR, ValidateIPAddress and related functions in pkg/apis/networking/validation.
"""

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.validation.field import (
    IMMUTABLE,
    check_immutable,
    check_required_string,
    check_string,
    invalid,
    required,
)

_CIDRS = "spec.cidrs"


def validate_service_cidr(obj: Object) -> list[Cause]:
    cidrs = _read_cidrs(obj)
    if not cidrs:
        return [required(_CIDRS, "at least one CIDR required")]
    if len(cidrs) > 2:
        return [invalid(_CIDRS, cidrs, "may only hold up to 2 values")]
    causes = [
        cause
        for index, cidr in enumerate(cidrs)
        for cause in check_string(f"{_CIDRS}[{index}]", cidr, names.check_canonical_cidr)
    ]
    if not causes and len(cidrs) == 2 and (":" in cidrs[0]) == (":" in cidrs[1]):
        detail = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
        causes.append(invalid(_CIDRS, cidrs, detail))
    return causes


def validate_service_cidr_update(new: Object, old: Object) -> list[Cause]:
    """Rejects changes of the ranges. Only a range of the other IP family can be added."""
    cidrs, before = _read_cidrs(new), _read_cidrs(old)
    is_extended = len(before) == 1 and len(cidrs) == 2
    if len(cidrs) != len(before) and not is_extended:
        return [invalid(_CIDRS, cidrs, IMMUTABLE)]
    causes = [
        cause
        for index, cidr in enumerate(before)
        for cause in check_immutable(f"{_CIDRS}[{index}]", cidrs[index], cidr)
    ]
    return causes + (validate_service_cidr(new) if is_extended else [])


def _read_cidrs(obj: Object) -> list[str]:
    return spec_of(obj).get("cidrs") or []


def validate_ip_address(obj: Object) -> list[Cause]:
    parent, path = spec_of(obj).get("parentRef"), "spec.parentRef"
    if parent is None:
        return [required(path)]
    causes = check_string(f"{path}.group", parent["group"], names.check_dns_subdomain) if parent.get("group") else []
    for key in ("resource", "name"):
        causes += check_required_string(f"{path}.{key}", parent.get(key), names.check_path_segment)
    if parent.get("namespace"):
        causes += check_string(f"{path}.namespace", parent["namespace"], names.check_path_segment)
    return causes


def validate_ip_address_update(new: Object, old: Object) -> list[Cause]:
    parents = (spec_of(obj).get("parentRef") for obj in (new, old))
    return check_immutable("spec.parentRef", *parents)
