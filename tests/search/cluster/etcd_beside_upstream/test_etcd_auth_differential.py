"""Compares authentication and authorization with upstream's etcd:

equal requests must have equal responses and errors.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any

import grpc
import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_process import EtcdProcess

READ, WRITE, READWRITE = 0, 1, 2
A = m.AuthResponse

Step = tuple[str, str, Any, Any]
"""(user, method, request, type of the response). The user can also be an invalid token, or "" for no credentials."""


@pytest.fixture(scope="module")
def both(
    tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]
) -> Iterator[tuple[EtcdProcess, EtcdProcess]]:
    needs("etcd", "etcdctl")
    folder = tmp_path_factory.mktemp("auth")
    flags = ("--bcrypt-cost", "4")
    with EtcdProcess(folder / "ours", *flags) as ours, EtcdProcess(folder / "theirs", *flags, upstream=True) as theirs:
        yield ours, theirs


def grant(role: str, kind: int, key: bytes, range_end: bytes = b"") -> tuple[str, Any]:
    return "Auth/RoleGrantPermission", m.AuthRoleGrantPermissionRequest(
        name=role, perm=m.Permission(permType=kind, key=key, range_end=range_end)
    )


BEFORE = [
    ("", "Auth/Authenticate", m.AuthenticateRequest(name="root", password="r"), m.AuthenticateResponse),
    ("", "Auth/AuthEnable", m.AuthEnableRequest(), A),
    ("", "Auth/AuthDisable", m.AuthDisableRequest(), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="", password="x"), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="root", password="r"), A),
    ("", "Auth/AuthEnable", m.AuthEnableRequest(), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="root", password="r"), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="ann", password="a"), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="bob", password="b"), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="cert", options=m.UserAddOptions(no_password=True)), A),
    ("", "Auth/UserGet", m.AuthUserGetRequest(name="nobody"), m.AuthUserGetResponse),
    ("", "Auth/UserDelete", m.AuthUserDeleteRequest(name="nobody"), A),
    ("", "Auth/UserChangePassword", m.AuthUserChangePasswordRequest(name="nobody", password="x"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="ann", role="none"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="nobody", role="root"), A),
    ("", "Auth/UserRevokeRole", m.AuthUserRevokeRoleRequest(name="ann", role="none"), A),
    ("", "Auth/RoleAdd", m.AuthRoleAddRequest(name=""), A),
    ("", "Auth/RoleAdd", m.AuthRoleAddRequest(name="reader"), A),
    ("", "Auth/RoleAdd", m.AuthRoleAddRequest(name="reader"), A),
    ("", "Auth/RoleAdd", m.AuthRoleAddRequest(name="writer"), A),
    ("", "Auth/RoleGet", m.AuthRoleGetRequest(role="none"), m.AuthRoleGetResponse),
    ("", "Auth/RoleDelete", m.AuthRoleDeleteRequest(role="none"), A),
    ("", *grant("none", READ, b"a"), A),
    ("", *grant("reader", READ, b"a/", b"a0"), A),
    ("", *grant("reader", READ, b"a0", b"b"), A),
    ("", *grant("reader", READ, b"z", b"\0"), A),
    ("", *grant("writer", WRITE, b"a/1"), A),
    ("", *grant("writer", READWRITE, b"w"), A),
    ("", *grant("writer", READ, b"temporary"), A),
    ("", "Auth/RoleRevokePermission", m.AuthRoleRevokePermissionRequest(role="writer", key=b"temporary"), A),
    ("", "Auth/RoleRevokePermission", m.AuthRoleRevokePermissionRequest(role="writer", key=b"temporary"), A),
    ("", "Auth/RoleGet", m.AuthRoleGetRequest(role="reader"), m.AuthRoleGetResponse),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="root", role="root"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="root", role="root"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="ann", role="writer"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="ann", role="reader"), A),
    ("", "Auth/UserGrantRole", m.AuthUserGrantRoleRequest(user="bob", role="writer"), A),
    ("", "Auth/UserGet", m.AuthUserGetRequest(name="ann"), m.AuthUserGetResponse),
    ("", "Auth/UserList", m.AuthUserListRequest(), m.AuthUserListResponse),
    ("", "Auth/RoleList", m.AuthRoleListRequest(), m.AuthRoleListResponse),
    ("", "Lease/LeaseGrant", m.LeaseGrantRequest(ID=5, TTL=500), m.LeaseGrantResponse),
    ("", "KV/Put", m.PutRequest(key=b"leased", value=b"x", lease=5), m.PutResponse),
    ("", "KV/Put", m.PutRequest(key=b"a/1", value=b"1"), m.PutResponse),
    ("", "Auth/AuthEnable", m.AuthEnableRequest(), A),
]


def read(key: bytes, range_end: bytes = b"") -> tuple[str, Any, Any]:
    return "KV/Range", m.RangeRequest(key=key, range_end=range_end), m.RangeResponse


def put(key: bytes, **more: Any) -> tuple[str, Any, Any]:
    return "KV/Put", m.PutRequest(key=key, value=b"v", **more), m.PutResponse


def delete(key: bytes, range_end: bytes = b"", **more: Any) -> tuple[str, Any, Any]:
    return "KV/DeleteRange", m.DeleteRangeRequest(key=key, range_end=range_end, **more), m.DeleteRangeResponse


def txn(*success: Any, compare: bytes = b"") -> tuple[str, Any, Any]:
    compares = [m.Compare(key=compare, version=0)] if compare else []
    return "KV/Txn", m.TxnRequest(compare=compares, success=success), m.TxnResponse


WITH = [
    ("", *read(b"a/1")),
    ("no-such-token", *read(b"a/1")),
    ("", *put(b"a/1")),
    ("", "Auth/Authenticate", m.AuthenticateRequest(name="ann", password="wrong"), m.AuthenticateResponse),
    ("", "Auth/Authenticate", m.AuthenticateRequest(name="nobody", password="a"), m.AuthenticateResponse),
    ("", "Auth/Authenticate", m.AuthenticateRequest(name="cert", password="a"), m.AuthenticateResponse),
    ("root", *read(b"anything", b"\0")),
    ("root", *put(b"anything")),
    ("ann", *read(b"a/1")),
    ("ann", *read(b"a/", b"a0")),
    ("ann", *read(b"a/", b"b")),
    ("ann", *read(b"a/", b"b\0")),
    ("ann", *read(b"z", b"\0")),
    ("ann", *read(b"zz", b"zzz")),
    ("ann", *read(b"y", b"\0")),
    ("ann", *read(b"\0", b"\0")),
    ("bob", *read(b"a/1")),
    ("bob", *put(b"a/1")),
    ("bob", *put(b"a/1", prev_kv=True)),
    ("ann", *put(b"a/1", prev_kv=True)),
    ("bob", *put(b"w", prev_kv=True)),
    ("bob", *put(b"a/2")),
    ("bob", *put(b"w", lease=5)),
    ("bob", "Lease/LeaseRevoke", m.LeaseRevokeRequest(ID=5), m.LeaseRevokeResponse),
    ("bob", *delete(b"w")),
    ("bob", *delete(b"a/1", prev_kv=True)),
    ("bob", *delete(b"a/", b"a0")),
    ("bob", *txn(m.RequestOp(request_put=m.PutRequest(key=b"w")))),
    ("bob", *txn(m.RequestOp(request_put=m.PutRequest(key=b"w")), compare=b"a/1")),
    ("ann", *txn(m.RequestOp(request_put=m.PutRequest(key=b"w")), compare=b"a/1")),
    ("bob", *txn(m.RequestOp(request_range=m.RangeRequest(key=b"a/1")))),
    ("ann", *txn(m.RequestOp(request_range=m.RangeRequest(key=b"a/1")))),
    ("ann", *txn(m.RequestOp(request_range=m.RangeRequest(key=b"x")))),
    ("ann", "Auth/UserAdd", m.AuthUserAddRequest(name="eve", password="e"), A),
    ("", "Auth/UserAdd", m.AuthUserAddRequest(name="eve", password="e"), A),
    ("ann", "Auth/UserGet", m.AuthUserGetRequest(name="ann"), m.AuthUserGetResponse),
    ("ann", "Auth/UserGet", m.AuthUserGetRequest(name="bob"), m.AuthUserGetResponse),
    ("ann", "Auth/RoleGet", m.AuthRoleGetRequest(role="reader"), m.AuthRoleGetResponse),
    ("bob", "Auth/RoleGet", m.AuthRoleGetRequest(role="reader"), m.AuthRoleGetResponse),
    ("ann", "Auth/UserList", m.AuthUserListRequest(), m.AuthUserListResponse),
    ("", "Auth/RoleList", m.AuthRoleListRequest(), m.AuthRoleListResponse),
    ("bob", "Maintenance/HashKV", m.HashKVRequest(), m.HashKVResponse),
    ("bob", "Maintenance/Defragment", m.DefragmentRequest(), m.DefragmentResponse),
    ("root", "Auth/UserDelete", m.AuthUserDeleteRequest(name="root"), A),
    ("root", "Auth/UserRevokeRole", m.AuthUserRevokeRoleRequest(name="root", role="root"), A),
    ("root", "Auth/RoleDelete", m.AuthRoleDeleteRequest(role="root"), A),
    ("root", "Auth/AuthEnable", m.AuthEnableRequest(), A),
    (
        "root",
        "Auth/RoleRevokePermission",
        m.AuthRoleRevokePermissionRequest(role="reader", key=b"a/", range_end=b"a0"),
        A,
    ),
    ("ann", *read(b"a/1")),
    ("root", "Auth/RoleDelete", m.AuthRoleDeleteRequest(role="writer"), A),
    ("root", "Auth/UserGet", m.AuthUserGetRequest(name="bob"), m.AuthUserGetResponse),
    ("bob", *put(b"w")),
    ("root", "Auth/UserChangePassword", m.AuthUserChangePasswordRequest(name="ann", password="new"), A),
    ("ann", *read(b"z")),
    ("root", "Auth/UserDelete", m.AuthUserDeleteRequest(name="bob"), A),
    ("bob", *put(b"w")),
    ("root", "Auth/AuthDisable", m.AuthDisableRequest(), A),
    ("", *read(b"a/1")),
    ("root", *read(b"a/1")),
]


EXPLAINED = {
    (
        "bob",
        "Maintenance/HashKV",
    ): "3.4 returns errors of maintenance requests with the code UNKNOWN, and ours with the same codes as other errors",
    ("bob", "Maintenance/Defragment"): "the same",
    (
        "root",
        "KV/Range",
    ): "3.4 also checks tokens if authentication is disabled, and rejects them; 3.5 and ours do not check them",
}
"""The reasons for known differences by (user, method)."""


def send(etcd: EtcdProcess, tokens: dict[str, str], step: Step) -> Any:
    who, method, request, kind = step
    try:
        found = etcd.call(method, request, kind, token=tokens.get(who, who))
    except grpc.RpcError as error:
        return error.code().name, error.details()
    if method == "Maintenance/HashKV":
        found.ClearField("hash")
    return re.sub(r"\s*(cluster_id|member_id|raft_term): \d+", "", str(found))


def test_equal_requests_have_equal_responses(both: tuple[EtcdProcess, EtcdProcess]) -> None:
    tokens: list[dict[str, str]] = [{}, {}]
    different = []
    for number, step in enumerate([*BEFORE, *WITH]):
        if number == len(BEFORE):
            for etcd, given in zip(both, tokens, strict=True):
                for name in ("root", "ann", "bob"):
                    given[name] = etcd.call(
                        "Auth/Authenticate", m.AuthenticateRequest(name=name, password=name[0]), m.AuthenticateResponse
                    ).token
        ours, theirs = (send(etcd, given, step) for etcd, given in zip(both, tokens, strict=True))
        if ours != theirs and step[:2] not in EXPLAINED:
            different.append((step[0], step[1], str(step[2]), "ours", ours, "theirs", theirs))
    assert not different, "\n".join(map(str, different))
