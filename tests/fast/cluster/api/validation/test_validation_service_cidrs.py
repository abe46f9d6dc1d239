"""Which ServiceCIDRs and IPAddresses the validation rejects."""

import pytest

from k8sfromscratch.api import registry as r
from tests.support.cluster.api.validation_kinds import find_faults, find_update_faults

PARENT = {"resource": "services", "namespace": "default", "name": "web"}


@pytest.mark.parametrize(
    ("cidrs", "field", "message"),
    [
        ([], "spec.cidrs", "at least one CIDR required"),
        (["10.0.0.0/24", "fd00::/64", "10.1.0.0/24"], "spec.cidrs", "may only hold up to 2 values"),
        (["10.0.0.0/24", "10.1.0.0/24"], "spec.cidrs", "no more than one IP for each IP family"),
        (["10.0.0.0"], "spec.cidrs[0]", "must be a valid CIDR value"),
        (["10.0.0.1/24"], "spec.cidrs[0]", "must not have bits set beyond the prefix length"),
        (["10.0.0.0/24", "FD00:0::/64"], "spec.cidrs[1]", 'must be in canonical form ("fd00::/64")'),
    ],
)
def test_ranges_that_cannot_be_used_are_rejected(cidrs, field, message) -> None:
    ((found, text),) = find_faults(r.SERVICE_CIDRS, {"spec": {"cidrs": cidrs}})
    assert found == field and message in text


@pytest.mark.parametrize(
    ("old", "new", "fields"),
    [
        (["10.0.0.0/24"], ["10.0.0.0/24", "fd00::/64"], []),
        (["10.0.0.0/24"], ["10.0.0.0/16"], ["spec.cidrs[0]"]),
        (["10.0.0.0/24"], ["10.0.0.0/24", "10.1.0.0/24"], ["spec.cidrs"]),
        (["10.0.0.0/24", "fd00::/64"], ["10.0.0.0/24"], ["spec.cidrs"]),
    ],
)
def test_a_range_can_be_added_but_not_changed(old, new, fields) -> None:
    faults = find_update_faults(r.SERVICE_CIDRS, {"spec": {"cidrs": new}}, {"spec": {"cidrs": old}})
    assert [field for field, _ in faults] == fields


@pytest.mark.parametrize(
    ("name", "parent", "fields"),
    [
        ("10.0.0.1", PARENT, []),
        ("web", PARENT, ["metadata.name"]),
        ("FD00::1", PARENT, ["metadata.name"]),
        ("fd00::1", None, ["spec.parentRef"]),
        ("fd00::1", {"resource": "a/b", "name": ""}, ["spec.parentRef.resource", "spec.parentRef.name"]),
    ],
)
def test_ip_addresses_need_a_canonical_name_and_a_parent(name, parent, fields) -> None:
    spec = {} if parent is None else {"parentRef": parent}
    faults = find_faults(r.IP_ADDRESSES, {"metadata": {"name": name}, "spec": spec})
    assert [field for field, _ in faults] == fields
