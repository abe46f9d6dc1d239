"""Role-based access control of etcd: users have roles, and roles have permissions on key ranges.

The role `root` may do everything.

Every change creates a new auth revision. A request contains the auth revision at which the caller's token was checked.
If that revision is outdated, the request fails with OldRevision and its sender checks the token again. A revoked
permission therefore never applies to a later request.

The module has no I/O. It receives passwords as hashes, the member that issued a token keeps it, and the caller writes
the result of `buckets` to disk in the format of upstream's database and snapshots.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from k8sfromscratch.components.etcd.mvcc import auth_errors as errors
from k8sfromscratch.components.etcd.mvcc.intervals import Interval, covers, merge_intervals
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, Op, PutOp, RangeOp, TxnOp

ROOT = "root"
"""The name of the user that must exist to enable authentication, and of the role that may do everything."""

READ, WRITE, READWRITE = 0, 1, 2

Buckets = Mapping[bytes, Mapping[bytes, bytes]]


class Caller(NamedTuple):
    """The user that sent a request, and the auth revision at which the user was authenticated."""

    username: str
    revision: int


@dataclass(slots=True)
class User:
    name: str
    password_hash: bytes
    """b"" for a user without a password, who authenticates with a certificate."""
    no_password: bool = False
    roles: list[str] = field(default_factory=list)


class Permission(NamedTuple):
    key: bytes
    range_end: bytes
    kind: int


class AuthStore:
    """Users, roles and their permissions.

    invariant: all roles of users exist, except `root`, which needs no entry; roles and permissions are sorted
    """

    def __init__(self) -> None:
        self.enabled = False
        self.revision = 1
        self.users: dict[str, User] = {}
        self.roles: dict[str, list[Permission]] = {}
        self._ranges: dict[tuple[str, int], list[Interval]] = {}
        """(user, READ or WRITE) -> the user's merged key ranges. Cleared at every change."""

    # Changes: each raises AuthError before it changes anything

    def enable(self) -> None:
        if self.enabled:
            return
        root = self.users.get(ROOT)
        if root is None:
            raise errors.RootUserNotExist
        if ROOT not in root.roles:
            raise errors.RootRoleNotExist
        self.enabled = True
        self._changed()

    def disable(self) -> None:
        if self.enabled:
            self.enabled = False
            self._changed()

    def user_add(self, name: str, password_hash: bytes, *, no_password: bool) -> None:
        if not name:
            raise errors.UserEmpty
        if name in self.users:
            raise errors.UserAlreadyExist
        self.users[name] = User(name, b"" if no_password else password_hash, no_password)
        self._changed()

    def user_delete(self, name: str) -> None:
        if self.enabled and name == ROOT:
            raise errors.InvalidAuthMgmt
        self._user(name)
        del self.users[name]
        self._changed()

    def user_change_password(self, name: str, password_hash: bytes) -> None:
        self._user(name).password_hash = password_hash
        self._changed()

    def user_grant_role(self, name: str, role: str) -> None:
        user = self._user(name)
        if role != ROOT and role not in self.roles:
            raise errors.RoleNotFound
        if role not in user.roles:
            user.roles = sorted([*user.roles, role])
            self._changed()

    def user_revoke_role(self, name: str, role: str) -> None:
        if self.enabled and name == ROOT and role == ROOT:
            raise errors.InvalidAuthMgmt
        user = self._user(name)
        if role not in user.roles:
            raise errors.RoleNotGranted
        user.roles.remove(role)
        self._changed()

    def role_add(self, name: str) -> None:
        if not name:
            raise errors.RoleEmpty
        if name in self.roles:
            raise errors.RoleAlreadyExist
        self.roles[name] = []
        self._changed()

    def role_delete(self, name: str) -> None:
        if self.enabled and name == ROOT:
            raise errors.InvalidAuthMgmt
        self._role(name)
        del self.roles[name]
        for user in self.users.values():
            if name in user.roles:
                user.roles.remove(name)
        self._changed()

    def role_grant_permission(self, name: str, permission: Permission) -> None:
        """Grants a permission. It replaces one with the same key range."""
        kept = [each for each in self._role(name) if each[:2] != permission[:2]]
        self.roles[name] = sorted([*kept, permission])
        self._changed()

    def role_revoke_permission(self, name: str, key: bytes, range_end: bytes) -> None:
        kept = [each for each in self._role(name) if each[:2] != (key, range_end)]
        if len(kept) == len(self.roles[name]):
            raise errors.PermissionNotGranted
        self.roles[name] = kept
        self._changed()

    # Reads and permission checks

    def user(self, name: str) -> User:
        """Returns the user. Raises UserNotFound."""
        return self._user(name)

    def role(self, name: str) -> Sequence[Permission]:
        """Returns the permissions of the role. Raises RoleNotFound."""
        return self._role(name)

    def check_admin(self, caller: Caller | None) -> None:
        """Raises UserEmpty or PermissionDenied if the caller does not have the role `root`."""
        if not self.enabled:
            return
        if caller is None or not caller.username:
            raise errors.UserEmpty
        user = self.users.get(caller.username)
        if user is None or ROOT not in user.roles:
            raise errors.PermissionDenied

    def check_fresh(self, caller: Caller | None) -> None:
        """Raises UserEmpty without a caller, or OldRevision if users or roles changed since it was authenticated."""
        if not self.enabled:
            return
        if caller is None or not caller.username:
            raise errors.UserEmpty
        if caller.revision != self.revision:
            raise errors.OldRevision

    def check_ops(self, caller: Caller | None, ops: Iterable[Op], lease_keys: Callable[[int], Iterable[bytes]]) -> None:
        """Raises AuthError if the caller may not execute all operations, including those in branches that do not run.

        A put with a lease also needs write permission for the lease's other keys, because it can prolong their life.
        """
        if not self.enabled:
            return
        self.check_fresh(caller)
        assert caller is not None
        for op in ops:
            match op:
                case RangeOp():
                    self.check(caller, op.key, op.range_end, READ)
                case PutOp():
                    self.check(caller, op.key, b"", WRITE)
                    if op.prev_kv:
                        self.check(caller, op.key, b"", READ)
                    for key in lease_keys(op.lease) if op.lease else ():
                        self.check(caller, key, b"", WRITE)
                case DeleteOp():
                    self.check(caller, op.key, op.range_end, WRITE)
                    if op.prev_kv:
                        self.check(caller, op.key, op.range_end, READ)
                case TxnOp():
                    for compare in op.compare:
                        self.check(caller, compare.key, compare.range_end, READ)
                    self.check_ops(caller, (*op.success, *op.failure), lease_keys)

    def check(self, caller: Caller | None, key: bytes, range_end: bytes, kind: int) -> None:
        """Raises AuthError if the caller may not access the key range. `kind` is READ or WRITE."""
        if not self.enabled:
            return
        self.check_fresh(caller)
        assert caller is not None
        user = self.users.get(caller.username)
        if user is None:
            raise errors.PermissionDenied
        if ROOT not in user.roles and not covers(self._allowed_ranges(user, kind), Interval.from_range(key, range_end)):
            raise errors.PermissionDenied

    # Storage

    def buckets(self) -> dict[bytes, dict[bytes, bytes]]:
        users = {u.name.encode(): _stored_user(u).SerializeToString() for u in self.users.values()}
        roles = {
            name.encode(): _stored_role(name, permissions).SerializeToString()
            for name, permissions in self.roles.items()
        }
        flags = {
            b"authEnabled": b"\x01" if self.enabled else b"\x00",
            b"authRevision": self.revision.to_bytes(8, "big"),
        }
        return {b"auth": flags, b"authUsers": users, b"authRoles": roles}

    def restore(self, buckets: Buckets) -> None:
        """Replaces all users and roles by the stored ones."""
        self.users.clear()
        self.roles.clear()
        flags = buckets.get(b"auth", {})
        self.enabled = flags.get(b"authEnabled") == b"\x01"
        self.revision = int.from_bytes(flags.get(b"authRevision", b"\x01"), "big") or 1
        for raw in buckets.get(b"authUsers", {}).values():
            user = m.User.FromString(raw)
            name = user.name.decode()
            self.users[name] = User(name, user.password, user.options.no_password, sorted(user.roles))
        for raw in buckets.get(b"authRoles", {}).values():
            role = m.Role.FromString(raw)
            self.roles[role.name.decode()] = sorted(permission(each) for each in role.keyPermission)
        self._ranges.clear()

    # Helpers

    def _user(self, name: str) -> User:
        user = self.users.get(name)
        if user is None:
            raise errors.UserNotFound
        return user

    def _role(self, name: str) -> list[Permission]:
        permissions = self.roles.get(name)
        if permissions is None:
            raise errors.RoleNotFound
        return permissions

    def _changed(self) -> None:
        self.revision += 1
        self._ranges.clear()

    def _allowed_ranges(self, user: User, kind: int) -> list[Interval]:
        intervals = self._ranges.get((user.name, kind))
        if intervals is None:
            permissions = [
                permission
                for role in user.roles
                for permission in self.roles.get(role, ())
                if permission.kind in (kind, READWRITE)
            ]
            intervals = self._ranges[user.name, kind] = merge_intervals(
                Interval.from_range(granted.key, granted.range_end) for granted in permissions
            )
        return intervals


def permission(message: Any) -> Permission:
    return Permission(message.key, message.range_end, message.permType)


def permission_message(each: Permission) -> Any:
    return m.Permission(permType=each.kind, key=each.key, range_end=each.range_end)


def _stored_user(user: User) -> Any:
    return m.User(
        name=user.name.encode(),
        password=user.password_hash,
        roles=user.roles,
        options=m.UserAddOptions(no_password=user.no_password),
    )


def _stored_role(name: str, permissions: Sequence[Permission]) -> Any:
    return m.Role(name=name.encode(), keyPermission=[permission_message(each) for each in permissions])
