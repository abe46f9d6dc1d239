"""The replicated state machine of a member: the key-value store, users and roles, alarms, and members.

    record (kind, payload) ─ read ─► (kind, op) ─ apply ─► result and events

The same records in the same order result in the same state, on every member and after every restart. Therefore `apply`
uses no clock and no random numbers: the caller passes the time, and records contain generated IDs. A record that was
refused is refused again when the log is replayed.

A plain record comes from the server itself or from a time without authentication. The record of an authenticated user
is wrapped in ON_BEHALF. Its permission is checked in `apply`, because only then the order of all changes is known.
"""

from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from typing import Any, NamedTuple

from k8sfromscratch.components.etcd.decisions.auth import READ, WRITE, AuthStore, Caller, Permission
from k8sfromscratch.components.etcd.disk.frames import WalError
from k8sfromscratch.components.etcd.engine.entries import decode_member
from k8sfromscratch.components.etcd.engine.membership import Membership
from k8sfromscratch.components.etcd.mvcc.auth_errors import AuthFailed, AuthNotEnabled
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, Event, PutOp, TxnOp

ALARM_NONE, ALARM_NOSPACE, ALARM_CORRUPT = 0, 1, 2
ALARM_GET, ALARM_ACTIVATE, ALARM_DEACTIVATE = 0, 1, 2


class Kind(IntEnum):
    """The kinds of log records. The payload is etcd's request message with that name."""

    PUT = 1
    DELETE = 2
    TXN = 3
    COMPACT = 4
    GRANT = 5
    REVOKE = 6
    ON_BEHALF = 7
    ALARM = 8
    TOKEN = 9
    AUTH_ENABLE = 10
    AUTH_DISABLE = 11
    USER_ADD = 12
    USER_DELETE = 13
    USER_CHANGE_PASSWORD = 14
    USER_GRANT_ROLE = 15
    USER_REVOKE_ROLE = 16
    ROLE_ADD = 17
    ROLE_DELETE = 18
    ROLE_GRANT_PERMISSION = 19
    ROLE_REVOKE_PERMISSION = 20
    MEMBER = 21
    LEASE_CHECKPOINT = 22


MESSAGES: Mapping[int, Any] = {
    Kind.ALARM: m.AlarmRequest,
    Kind.TOKEN: m.AuthToken,
    Kind.AUTH_ENABLE: m.AuthEnableRequest,
    Kind.AUTH_DISABLE: m.AuthDisableRequest,
    Kind.USER_ADD: m.AuthUserAddRequest,
    Kind.USER_DELETE: m.AuthUserDeleteRequest,
    Kind.USER_CHANGE_PASSWORD: m.AuthUserChangePasswordRequest,
    Kind.USER_GRANT_ROLE: m.AuthUserGrantRoleRequest,
    Kind.USER_REVOKE_ROLE: m.AuthUserRevokeRoleRequest,
    Kind.ROLE_ADD: m.AuthRoleAddRequest,
    Kind.ROLE_DELETE: m.AuthRoleDeleteRequest,
    Kind.ROLE_GRANT_PERMISSION: m.AuthRoleGrantPermissionRequest,
    Kind.ROLE_REVOKE_PERMISSION: m.AuthRoleRevokePermissionRequest,
}
"""The messages of kinds whose decoded operation is the message itself."""


class OnBehalf(NamedTuple):
    caller: Caller
    kind: int
    op: Any


class Alarms:
    """The active alarms of all members."""

    def __init__(self) -> None:
        self._raised: set[tuple[int, int]] = set()
        self.no_space = self.corrupt = False
        """Cached, because every request checks them."""

    def active(self, alarm: int = ALARM_NONE) -> list[tuple[int, int]]:
        """Returns (member, alarm) of all active alarms or of one type."""
        return sorted(each for each in self._raised if alarm in (ALARM_NONE, each[1]))

    def change(self, request: Any) -> list[tuple[int, int]]:
        """Activates or deactivates an alarm and returns the changed ones."""
        each = (request.memberID, request.alarm)
        if request.action == ALARM_ACTIVATE and each not in self._raised:
            self._raised.add(each)
        elif request.action == ALARM_DEACTIVATE and each in self._raised:
            self._raised.discard(each)
        else:
            return []
        self._tell()
        return [each]

    def bucket(self) -> dict[bytes, bytes]:
        return {m.AlarmMember(memberID=member, alarm=alarm).SerializeToString(): b"" for member, alarm in self._raised}

    def restore(self, keys: Iterable[bytes]) -> None:
        """Replaces all alarms."""
        self._raised.clear()
        for raw in keys:
            each = m.AlarmMember.FromString(raw)
            self._raised.add((each.memberID, each.alarm))
        self._tell()

    def _tell(self) -> None:
        self.no_space, self.corrupt = bool(self.active(ALARM_NOSPACE)), bool(self.active(ALARM_CORRUPT))


class StateMachine:
    def __init__(self, store: MvccStore) -> None:
        self.store = store
        self.auth = AuthStore()
        self.alarms = Alarms()
        self.membership = Membership()
        """Changed by records of the kind MEMBER, and by Raft's configuration changes, which `apply` does not handle."""
        self.changes = 0
        """Counts changes of users, roles, alarms and members. They are written to the file only if it increased."""
        self.token_given: Callable[[str, str], None] = lambda name, token: None
        """Called with a user name and a new token. Tokens are not part of the state: each member keeps them in memory.
        """
        self.tokens_ended: Callable[[], None] = lambda: None

    def buckets(self) -> dict[bytes, dict[bytes, bytes]]:
        """Returns users, roles, alarms and members in the format of upstream's database."""
        return {**self.auth.buckets(), b"alarm": self.alarms.bucket(), **self.membership.buckets()}

    def restore(self, buckets: Mapping[bytes, Mapping[bytes, bytes]]) -> None:
        self.auth.restore(buckets)
        self.alarms.restore(buckets.get(b"alarm", {}))
        self.membership.restore(buckets)

    def take_over(self, other: "StateMachine") -> None:
        """Replaces the content by that of `other`, which must not be used afterwards. References to the parts of this
        object remain valid.
        """
        self.store.replace_with(other.store)
        self.restore(other.buckets())
        self.changes += 1

    def apply(self, kind: int, op: Any, now: float) -> tuple[Any, int, list[Event]]:
        """Applies a record. Returns result, revision and events. Raises MvccError or MembershipRefused before it
        changes anything.
        """
        store = self.store
        match kind:
            case Kind.PUT | Kind.DELETE:
                assert isinstance(op, PutOp | DeleteOp)
                if isinstance(op, PutOp) and op.lease:
                    store.leases.get(op.lease)  # upstream reports a missing lease before other errors, except in Txn
                result, events = store.txn(TxnOp(success=(op,)))
                return result, result.revision, events
            case Kind.TXN:
                result, events = store.txn(op)
                return result, result.revision, events
            case Kind.COMPACT:
                store.compact(op)
                return None, store.revision, []
            case Kind.GRANT:
                return store.leases.grant(op[0], op[1], now), store.revision, []
            case Kind.REVOKE:
                events = store.revoke(op)
                return None, store.revision, events
            case Kind.LEASE_CHECKPOINT:
                for lease, remaining_s in op.items():
                    store.leases.checkpoint(lease, remaining_s)
                return None, store.revision, []
            case Kind.ON_BEHALF:
                self.check(op.caller, op.kind, op.op)
                return self.apply(op.kind, op.op, now)
            case Kind.TOKEN:
                self._give_token(op)
                return None, store.revision, []
            case Kind.ALARM:
                self.changes += 1
                return self.alarms.change(op), store.revision, []
            case Kind.MEMBER:
                self.membership.update(op)
                self.changes += 1
                return None, store.revision, []
            case _:
                self.changes += 1
                self._administer(kind, op)
                return None, store.revision, []

    def check(self, caller: Caller | None, kind: int, op: Any) -> None:
        """Raises AuthError if the caller has no permission for the operation."""
        match kind:
            case Kind.PUT | Kind.DELETE | Kind.TXN:
                self.auth.check_ops(caller, (op,), self.lease_keys)
            case Kind.REVOKE:
                for key in self.lease_keys(op):
                    self.auth.check(caller, key, b"", WRITE)
            case Kind.COMPACT | Kind.GRANT | Kind.ALARM | Kind.TOKEN:
                return
            case _:
                self.auth.check_fresh(caller)
                self.auth.check_admin(caller)

    def check_lease_read(self, caller: Caller | None, lease: int) -> None:
        """Raises AuthError if the caller has no permission to read all keys of a lease."""
        for key in self.lease_keys(lease):
            self.auth.check(caller, key, b"", READ)

    def lease_keys(self, lease: int) -> list[bytes]:
        return sorted(self.store.leases.get(lease).keys) if lease in self.store.leases else []

    def _give_token(self, op: Any) -> None:
        """Stores a token. Fails if the password has changed since it was checked."""
        if not self.auth.enabled:
            raise AuthNotEnabled
        user = self.auth.users.get(op.name)
        if user is None or user.password_hash != op.password:
            raise AuthFailed
        self.token_given(op.name, op.token)

    def _administer(self, kind: int, r: Any) -> None:
        auth = self.auth
        match kind:
            case Kind.AUTH_ENABLE:
                auth.enable()
            case Kind.AUTH_DISABLE:
                auth.disable()
                self.tokens_ended()
            case Kind.USER_ADD:
                auth.user_add(r.name, r.hashedPassword.encode(), no_password=r.options.no_password)
            case Kind.USER_DELETE:
                auth.user_delete(r.name)
            case Kind.USER_CHANGE_PASSWORD:
                auth.user_change_password(r.name, r.hashedPassword.encode())
            case Kind.USER_GRANT_ROLE:
                auth.user_grant_role(r.user, r.role)
            case Kind.USER_REVOKE_ROLE:
                auth.user_revoke_role(r.name, r.role)
            case Kind.ROLE_ADD:
                auth.role_add(r.name)
            case Kind.ROLE_DELETE:
                auth.role_delete(r.role)
            case Kind.ROLE_GRANT_PERMISSION:
                auth.role_grant_permission(r.name, Permission(r.perm.key, r.perm.range_end, r.perm.permType))
            case Kind.ROLE_REVOKE_PERMISSION:
                auth.role_revoke_permission(r.role, r.key, r.range_end)
            case _:
                raise WalError(f"unknown kind of record {kind}: was it written by a newer version?")


def read(kind: int, payload: bytes) -> Any:
    """Decodes a record's payload for `apply`. Raises WalError."""
    match kind:
        case Kind.PUT:
            return convert.put_op(m.PutRequest.FromString(payload))
        case Kind.DELETE:
            return convert.delete_op(m.DeleteRangeRequest.FromString(payload))
        case Kind.TXN:
            return convert.txn_op(m.TxnRequest.FromString(payload), 2**31)
        case Kind.COMPACT:
            return m.CompactionRequest.FromString(payload).revision
        case Kind.GRANT:
            grant = m.LeaseGrantRequest.FromString(payload)
            return grant.ID, grant.TTL
        case Kind.REVOKE:
            return m.LeaseRevokeRequest.FromString(payload).ID
        case Kind.LEASE_CHECKPOINT:
            return {each.ID: each.remaining_TTL for each in m.LeaseCheckpointRequest.FromString(payload).checkpoints}
        case Kind.MEMBER:
            return decode_member(payload)
        case Kind.ON_BEHALF:
            wrapped = m.OnBehalf.FromString(payload)
            return OnBehalf(
                Caller(wrapped.username, wrapped.auth_revision), wrapped.kind, read(wrapped.kind, wrapped.payload)
            )
        case _ if kind in MESSAGES:
            return MESSAGES[kind].FromString(payload)
        case _:
            raise WalError(f"unknown kind of record {kind}: was it written by a newer version?")


def on_behalf(caller: Caller, kind: int, payload: bytes, op: Any) -> tuple[bytes, OnBehalf]:
    """Wraps a record with the user who requested it. Returns the new payload and operation."""
    message = m.OnBehalf(username=caller.username, auth_revision=caller.revision, kind=kind, payload=payload)
    return message.SerializeToString(), OnBehalf(caller, kind, op)
