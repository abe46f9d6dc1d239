"""The controller that assigns addresses to Services of type LoadBalancer."""

from datetime import UTC, datetime

import pytest

from k8sfromscratch.components.controller_manager.decisions.services import service_lb
from k8sfromscratch.core.network.load_balancers.address_pools import AddressPools
from k8sfromscratch.core.network.load_balancers.addresses import ASSIGNED, addresses_of
from k8sfromscratch.core.plan import Emit, Patch

NOW = datetime(2026, 1, 1, tzinfo=UTC)
CONDITION = {
    "type": ASSIGNED,
    "status": "True",
    "reason": "AddressAssigned",
    "message": "The addresses are from the pool default",
    "lastTransitionTime": "2026-01-01T00:00:00Z",
}
POOLS = AddressPools.read({"address-pools": [{"name": "default", "addresses": ["192.0.2.10-192.0.2.11"]}]})


def service(name="web", address="", pool="default", **spec):
    metadata = {"name": name, "namespace": "default", "uid": name}
    conditions = [CONDITION] if address and pool else []
    ingress = {"ingress": [{"ip": address}]} if address else {}
    return {
        "metadata": metadata,
        "spec": {"type": "LoadBalancer", **spec},
        "status": {"loadBalancer": ingress, "conditions": conditions},
    }


def plan(subject, *others, pools=POOLS, problem=""):
    def find_holders(address):
        return [each for each in (subject, *others) if address in addresses_of(each)]

    return service_lb.plan(subject, find_holders, pools, NOW, problem).steps


def test_a_new_service_gets_an_address():
    event, patch = plan(service(), service("other", "192.0.2.10"))
    assert (event.reason, patch.done.reason) == ("EnsuringLoadBalancer", "EnsuredLoadBalancer")
    assert patch.subresource == "status"
    assert patch.patch["status"] == {
        "loadBalancer": {"ingress": [{"ip": "192.0.2.11", "ipMode": "VIP"}]},
        "conditions": [CONDITION],
    }
    assert patch.patch["metadata"] == {"uid": "web"}


@pytest.mark.parametrize(
    "settled",
    [
        service(address="192.0.2.10"),
        service(loadBalancerClass="example.org/other"),
        service(type="ClusterIP"),
        service(address="203.0.113.1", pool=""),
    ],
    ids=["it has an address", "another class", "another type", "another program's address"],
)
def test_other_services_do_not_change(settled):
    assert plan(settled) == ()


def test_the_class_of_this_controller_is_accepted():
    assert len(plan(service(loadBalancerClass="k8sfromscratch.io/layer2"))) == 2


def test_the_event_names_the_exhausted_pool():
    (event,) = plan(service(), service("a", "192.0.2.10"), service("b", "192.0.2.11"))
    assert isinstance(event, Emit) and (event.type, event.reason) == ("Warning", "SyncLoadBalancerFailed")
    assert event.message == (
        "Error syncing load balancer: failed to ensure load balancer: no free address in the address pool default"
    )


def test_a_service_of_another_type_releases_its_address():
    (patch,) = plan(service(address="192.0.2.10", type="ClusterIP"))
    assert isinstance(patch, Patch) and patch.done.reason == "DeletedLoadBalancer"
    assert patch.patch["status"] == {"loadBalancer": {"ingress": None}, "conditions": None}


def test_a_refused_request_releases_the_former_address():
    patch, event = plan(service(address="192.0.2.10", loadBalancerIP="203.0.113.1"))
    assert patch.patch["status"] == {"loadBalancer": {"ingress": None}, "conditions": None}
    assert '"203.0.113.1" is not in the address pool default' in event.message


def test_a_wrong_configuration_keeps_addresses():
    assert plan(service(address="192.0.2.10"), pools=(), problem="x") == ()
    (event,) = plan(service(), pools=(), problem="address-pools: missing")
    assert "the configuration of the address pools is invalid: address-pools: missing" in event.message


def test_without_pools_another_load_balancer_can_be_installed():
    assert plan(service(), pools=()) == plan(service(address="192.0.2.10"), pools=()) == ()
