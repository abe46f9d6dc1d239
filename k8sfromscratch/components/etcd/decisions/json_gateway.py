"""The paths of etcd's JSON gateway, and the conversion between their JSON and the messages of gRPC.

    POST /v3/kv/range  {"key": "YQ=="}   ─►   /etcdserverpb.KV/Range  RangeRequest(key=b"a")

Bytes are base64, integers of 64 bits are strings, and fields with default values are left out. Unknown fields of a
request have no effect. A streaming method returns one line for each message.
"""

import json
import re
from typing import Any, NamedTuple

import orjson
from google.protobuf import json_format

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc

PREFIXES = ("/v3/", "/v3beta/")

_BASE64 = re.compile(r"[A-Za-z0-9+/_-]*={0,2}")
_SPACE = re.compile(r"\s*")
_STATUSES = {
    grpc.CANCELLED: (408, "Request Timeout"),
    grpc.INVALID_ARGUMENT: (400, "Bad Request"),
    grpc.DEADLINE_EXCEEDED: (504, "Gateway Timeout"),
    grpc.NOT_FOUND: (404, "Not Found"),
    grpc.PERMISSION_DENIED: (403, "Forbidden"),
    grpc.RESOURCE_EXHAUSTED: (429, "Too Many Requests"),
    grpc.FAILED_PRECONDITION: (400, "Bad Request"),
    grpc.ABORTED: (409, "Conflict"),
    grpc.OUT_OF_RANGE: (400, "Bad Request"),
    grpc.UNIMPLEMENTED: (501, "Not Implemented"),
    grpc.UNAVAILABLE: (503, "Service Unavailable"),
    grpc.UNAUTHENTICATED: (401, "Unauthorized"),
}


class Route(NamedTuple):
    """A gRPC method with the classes of its messages."""

    method: str
    request: Any
    response: Any

    @property
    def is_stream(self) -> bool:
        return self.method.endswith(("/Watch", "/LeaseKeepAlive", "/Snapshot", "/Observe"))


_LEASES = {
    "lease/revoke": ("LeaseRevoke", m.LeaseRevokeRequest, m.LeaseRevokeResponse),
    "lease/timetolive": ("LeaseTimeToLive", m.LeaseTimeToLiveRequest, m.LeaseTimeToLiveResponse),
    "lease/leases": ("LeaseLeases", m.LeaseLeasesRequest, m.LeaseLeasesResponse),
}
"""These paths also exist below kv/."""
_SERVICES: dict[str, dict[str, tuple[str, Any, Any]]] = {
    "etcdserverpb.KV": {
        "kv/range": ("Range", m.RangeRequest, m.RangeResponse),
        "kv/put": ("Put", m.PutRequest, m.PutResponse),
        "kv/deleterange": ("DeleteRange", m.DeleteRangeRequest, m.DeleteRangeResponse),
        "kv/txn": ("Txn", m.TxnRequest, m.TxnResponse),
        "kv/compaction": ("Compact", m.CompactionRequest, m.CompactionResponse),
    },
    "etcdserverpb.Watch": {"watch": ("Watch", m.WatchRequest, m.WatchResponse)},
    "etcdserverpb.Lease": {
        "lease/grant": ("LeaseGrant", m.LeaseGrantRequest, m.LeaseGrantResponse),
        "lease/keepalive": ("LeaseKeepAlive", m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse),
        **_LEASES,
        **{f"kv/{path}": route for path, route in _LEASES.items()},
    },
    "etcdserverpb.Cluster": {
        "cluster/member/add": ("MemberAdd", m.MemberAddRequest, m.MemberAddResponse),
        "cluster/member/remove": ("MemberRemove", m.MemberRemoveRequest, m.MembersResponse),
        "cluster/member/update": ("MemberUpdate", m.MemberUpdateRequest, m.MembersResponse),
        "cluster/member/list": ("MemberList", m.MemberListRequest, m.MemberListResponse),
        "cluster/member/promote": ("MemberPromote", m.MemberPromoteRequest, m.MembersResponse),
    },
    "etcdserverpb.Maintenance": {
        "maintenance/alarm": ("Alarm", m.AlarmRequest, m.AlarmResponse),
        "maintenance/status": ("Status", m.StatusRequest, m.StatusResponse),
        "maintenance/defragment": ("Defragment", m.DefragmentRequest, m.DefragmentResponse),
        "maintenance/hash": ("Hash", m.HashRequest, m.HashResponse),
        "maintenance/hashkv": ("HashKV", m.HashKVRequest, m.HashKVResponse),
        "maintenance/snapshot": ("Snapshot", m.SnapshotRequest, m.SnapshotResponse),
        "maintenance/transfer-leadership": ("MoveLeader", m.MoveLeaderRequest, m.MoveLeaderResponse),
    },
    "etcdserverpb.Auth": {
        "auth/enable": ("AuthEnable", m.AuthEnableRequest, m.AuthResponse),
        "auth/disable": ("AuthDisable", m.AuthDisableRequest, m.AuthResponse),
        "auth/status": ("AuthStatus", m.AuthStatusRequest, m.AuthStatusResponse),
        "auth/authenticate": ("Authenticate", m.AuthenticateRequest, m.AuthenticateResponse),
        "auth/user/add": ("UserAdd", m.AuthUserAddRequest, m.AuthResponse),
        "auth/user/get": ("UserGet", m.AuthUserGetRequest, m.AuthUserGetResponse),
        "auth/user/list": ("UserList", m.AuthUserListRequest, m.AuthUserListResponse),
        "auth/user/delete": ("UserDelete", m.AuthUserDeleteRequest, m.AuthResponse),
        "auth/user/changepw": ("UserChangePassword", m.AuthUserChangePasswordRequest, m.AuthResponse),
        "auth/user/grant": ("UserGrantRole", m.AuthUserGrantRoleRequest, m.AuthResponse),
        "auth/user/revoke": ("UserRevokeRole", m.AuthUserRevokeRoleRequest, m.AuthResponse),
        "auth/role/add": ("RoleAdd", m.AuthRoleAddRequest, m.AuthResponse),
        "auth/role/get": ("RoleGet", m.AuthRoleGetRequest, m.AuthRoleGetResponse),
        "auth/role/list": ("RoleList", m.AuthRoleListRequest, m.AuthRoleListResponse),
        "auth/role/delete": ("RoleDelete", m.AuthRoleDeleteRequest, m.AuthResponse),
        "auth/role/grant": ("RoleGrantPermission", m.AuthRoleGrantPermissionRequest, m.AuthResponse),
        "auth/role/revoke": ("RoleRevokePermission", m.AuthRoleRevokePermissionRequest, m.AuthResponse),
    },
    "v3lockpb.Lock": {
        "lock/lock": ("Lock", m.LockRequest, m.LockResponse),
        "lock/unlock": ("Unlock", m.UnlockRequest, m.UnlockResponse),
    },
    "v3electionpb.Election": {
        "election/campaign": ("Campaign", m.CampaignRequest, m.CampaignResponse),
        "election/proclaim": ("Proclaim", m.ProclaimRequest, m.ProclaimResponse),
        "election/leader": ("Leader", m.LeaderRequest, m.LeaderResponse),
        "election/observe": ("Observe", m.LeaderRequest, m.LeaderResponse),
        "election/resign": ("Resign", m.ResignRequest, m.ResignResponse),
    },
}
ROUTES = {
    prefix + path: Route(f"/{service}/{name}", request, response)
    for prefix in PREFIXES
    for service, routes in _SERVICES.items()
    for path, (name, request, response) in routes.items()
}


class InvalidJson(ValueError):
    """The body of a request does not describe its message."""


def decode_requests(route: Route, body: bytes) -> list[bytes]:
    """Returns the encoded messages of a body. Only watches and renewals of leases have several. Raises InvalidJson."""
    has_several = route.request in (m.WatchRequest, m.LeaseKeepAliveRequest)
    encoded: list[bytes] = []
    try:
        text, at, decoder = body.decode().strip(), 0, json.JSONDecoder()
        while at < len(text) and (has_several or not encoded):
            value, at = decoder.raw_decode(text, at)
            known = _keep_known(route.request.DESCRIPTOR, {} if value is None else value)
            encoded.append(json_format.ParseDict(known, route.request()).SerializeToString())
            at = space.end() if (space := _SPACE.match(text, at)) else at
    except (json_format.ParseError, ValueError, TypeError, OverflowError, RecursionError) as error:
        raise InvalidJson(str(error).encode(errors="replace")[:500].decode(errors="ignore")) from None
    return encoded if has_several else encoded or [b""]


def _keep_known(descriptor: Any, value: object) -> dict[str, object]:
    """Returns an object without its unknown fields. Raises ValueError for invalid base64.

    The library would skip invalid characters of base64. If it ignored unknown fields, it would also ignore unknown
    values of enums.
    """
    if not isinstance(value, dict):
        raise ValueError(f"{descriptor.name} must be a JSON object")
    known: dict[str, object] = {}
    for field in descriptor.fields:
        part = value.get(field.name, value.get(field.json_name))
        if part is None:
            continue
        if field.message_type is not None:
            inner = field.message_type
            part = [_keep_known(inner, each) for each in part] if isinstance(part, list) else _keep_known(inner, part)
        elif field.type == field.TYPE_BYTES:
            if isinstance(part, str):
                part = part.replace("\r", "").replace("\n", "")  # the program base64 wraps its lines
            if not (isinstance(part, str) and _BASE64.fullmatch(part)):
                raise ValueError(f"illegal base64 data in the field {field.name}")
        known[field.name] = part
    return known


def encode_response(route: Route, message: bytes) -> bytes:
    """Returns the body of a response, or a line of a stream."""
    value = json_format.MessageToDict(route.response.FromString(message), preserving_proto_field_name=True)
    return orjson.dumps({"result": value}) + b"\n" if route.is_stream else orjson.dumps(value)


def encode_error(code: int, text: str, *, is_stream: bool = False) -> tuple[int, bytes]:
    """Returns the HTTP status for a gRPC code, and the body of the response or the last line of a stream."""
    status, phrase = _STATUSES.get(code, (500, "Internal Server Error"))
    if not is_stream:
        return status, orjson.dumps({"error": text, "message": text, "code": code})
    error = {"grpc_code": code, "http_code": status, "message": text, "http_status": phrase}
    return status, orjson.dumps({"error": error}) + b"\n"
