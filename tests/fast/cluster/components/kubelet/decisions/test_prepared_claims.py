"""The claims that are prepared on a node: the kubelet's file, and the devices of a container."""

import pytest

from k8sfromscratch.components.kubelet.decisions.prepared_claims import (
    InvalidCheckpoint,
    PreparedClaim,
    PreparedDevice,
    decode_claims,
    encode_claims,
    find_cdi_devices,
)

OF_UPSTREAM = (
    r'{"Data":"{\"kind\":\"DRACheckpoint\",\"apiVersion\":\"checkpoint.dra.kubelet.k8s.io/v1\",\"ClaimInfoStateList\":'
    r"[{\"ClaimUID\":\"067798be-454e-4be4-9047-1aa06aea63f7\",\"ClaimName\":\"example\",\"Namespace\":\"default\","
    r"\"PodUIDs\":{\"139cdb46-f989-4f17-9561-ca10cfb509a6\":{}},\"DriverState\":{\"test-driver.cdi.k8s.io\":{\"Devices\":"
    r"[{\"PoolName\":\"worker-1\",\"DeviceName\":\"dev-1\",\"RequestNames\":[\"test request\"],\"CDIDeviceIDs\":"
    r'[\"example.com/example=cdi-example\"]}]}}}]}","Checksum":1656016162}'
)
DEVICE = PreparedDevice("worker-1", "dev-1", ("test request",), ("example.com/example=cdi-example",))


def test_the_file_has_upstreams_format():
    (claim,) = decode_claims(OF_UPSTREAM.encode())
    assert (claim.key, claim.pods) == ("default/example", {"139cdb46-f989-4f17-9561-ca10cfb509a6"})
    assert claim.drivers == {"test-driver.cdi.k8s.io": (DEVICE,)}
    assert not claim.is_prepared
    assert encode_claims([claim]).decode() == OF_UPSTREAM


@pytest.mark.parametrize(
    "content", ["", "{}", OF_UPSTREAM.replace("dev-1", "dev-2"), '{"Data":"{}","Checksum":2745614147}']
)
def test_damaged_files_are_rejected(content):
    with pytest.raises(InvalidCheckpoint):
        decode_claims(content.encode())


def test_a_container_gets_the_devices_of_its_claims_and_requests():
    devices = tuple(
        PreparedDevice("p", name, (request,), (f"k={name}",)) for name, request in (("a", "x"), ("b", "y/z"))
    )
    claims = {"default/c": PreparedClaim("u", "default", "c", drivers={"d": devices})}
    entries = [{"name": "gpu", "resourceClaimName": "c"}, {"name": "other", "resourceClaimName": "o"}]
    pod = {"metadata": {"namespace": "default"}, "spec": {"resourceClaims": entries}}

    def find(*wanted):
        return find_cdi_devices(pod, {"name": "app", "resources": {"claims": list(wanted)}}, claims)

    assert find({"name": "gpu"}) == ("k=a", "k=b")
    assert find({"name": "gpu", "request": "y"}, {"name": "other"}) == ("k=b",)
    assert find() == ()
    mappings = [
        {"containerName": n, "resourceName": "example.com/gpu", "requestName": r} for n, r in (("app", "x"), ("b", "y"))
    ]
    pod["status"] = {"extendedResourceClaimStatus": {"resourceClaimName": "c", "requestMappings": mappings}}
    assert find() == ("k=a",)
