"""ServiceCIDRs become ready, and are kept while Services use their addresses."""

import pytest

from k8sfromscratch.components.apiserver.services.decisions.allocation_repair import address_labels
from k8sfromscratch.components.controller_manager.decisions.services.service_cidr import FINALIZER, is_in_use, plan
from k8sfromscratch.core.plan import NOTHING


def cidr(make, name, *cidrs, ready=None, **meta):
    conditions = [{"type": "Ready", "status": ready}] if ready else []
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": make.meta(name, None, **meta),
        "spec": {"cidrs": list(cidrs)},
        "status": {"conditions": conditions},
    }


def address(make, name, labels=None):
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IPAddress",
        "metadata": make.meta(name, None, labels=address_labels(name) if labels is None else labels),
    }


def test_a_new_range_is_protected_before_it_is_ready(make):
    new = cidr(make, "extra", "10.0.0.0/24")
    protect, ready = plan(new, [new], [], make.now).steps
    assert protect.object["metadata"]["finalizers"] == [FINALIZER]
    assert ready.subresource == "status"
    (condition,) = ready.patch["status"]["conditions"]
    assert (condition["type"], condition["status"]) == ("Ready", "True")
    done = cidr(make, "extra", "10.0.0.0/24", ready="True", finalizers=[FINALIZER])
    assert plan(done, [done], [], make.now) == NOTHING
    assert plan(None, [], [], make.now) == NOTHING


@pytest.mark.parametrize(
    ("other", "used", "labels", "is_kept"),
    [
        (None, "10.0.0.9", None, True),
        (None, "10.9.0.9", None, False),
        (None, "10.0.0.9", {}, False),  # an IPAddress that a user has created
        (("10.0.0.0/16",), "10.0.0.9", None, False),
        (("10.0.0.0/28",), "10.0.0.9", None, False),
        (("10.0.0.0/28",), "10.0.0.99", None, True),
        (("10.0.0.0/29",), "10.0.0.7", None, True),  # the broadcast address of the other range
        (("fd00::/64",), "10.0.0.9", None, True),
    ],
)
def test_a_deleted_range_is_kept_while_only_it_contains_a_used_address(make, other, used, labels, is_kept):
    deleted = cidr(
        make,
        "extra",
        "10.0.0.0/24",
        ready="True",
        finalizers=[FINALIZER, "example.com/other"],
        deletionTimestamp=make.at(-60),
    )
    all_cidrs = [deleted] if other is None else [deleted, cidr(make, "other", *other)]
    (step,) = plan(deleted, all_cidrs, [address(make, used, labels)], make.now).steps
    if is_kept:
        (condition,) = step.patch["status"]["conditions"]
        assert (condition["status"], condition["reason"]) == ("False", "Terminating")
    else:
        assert step.object["metadata"]["finalizers"] == ["example.com/other"]


def test_a_deleted_range_remains_until_all_apiservers_know_it(make):
    deleted = cidr(make, "extra", "10.0.0.0/24", finalizers=[FINALIZER], deletionTimestamp=make.at(-4))
    planned = plan(deleted, [deleted], [], make.now)
    assert planned.steps == () and planned.requeue_after_s == 6


def test_one_of_several_deleted_ranges_remains(make):
    deleted = [
        cidr(make, name, "10.0.0.0/24", finalizers=[FINALIZER], deletionTimestamp=make.at(at_s))
        for name, at_s in (("b", -60), ("a", -50), ("c", -60))
    ]
    used = [address(make, "10.0.0.9")]
    assert [is_in_use(each, deleted, used) for each in deleted] == [False, True, False]
