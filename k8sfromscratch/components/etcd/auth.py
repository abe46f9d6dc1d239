"""The Auth service of etcd: users, roles, permissions, and the exchange of a password for a token.

Changes are proposed as log entries, and `decisions.auth` applies them. Passwords are hashed first, so the log never
contains a plain one. Hashing intentionally takes almost a tenth of a second, so it runs in a separate thread.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import bcrypt

from k8sfromscratch.components.etcd.connection import Call, Unary
from k8sfromscratch.components.etcd.decisions.auth import Caller, permission_message
from k8sfromscratch.components.etcd.engine.engine import Overloaded
from k8sfromscratch.components.etcd.engine.state_machine import MESSAGES, Kind
from k8sfromscratch.components.etcd.member import Member, reply_errors
from k8sfromscratch.components.etcd.mvcc import auth_errors as errors
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc

PASSWORD_MAX_BYTES = 72
"""bcrypt ignores everything after this length, so a longer password would be as weak as its beginning."""
HASHING_MAX = 200
"""The number of passwords that may wait for the hashing thread: about ten seconds of work."""


class AuthServices:
    def __init__(self, member: Member, *, bcrypt_cost: int) -> None:
        self._member, self._auth, self._cost = member, member.auth, bcrypt_cost
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="passwords")
        self._hashing = 0

    def unary(self) -> dict[str, Unary]:
        methods: dict[str, Unary] = {
            "AuthEnable": self._change(Kind.AUTH_ENABLE),
            "AuthDisable": self._change(Kind.AUTH_DISABLE),
            "AuthStatus": self.status,
            "Authenticate": self.authenticate,
            "UserAdd": self.user_add,
            "UserGet": self.user_get,
            "UserList": self.user_list,
            "UserDelete": self._change(Kind.USER_DELETE),
            "UserChangePassword": self.user_change_password,
            "UserGrantRole": self._change(Kind.USER_GRANT_ROLE),
            "UserRevokeRole": self._change(Kind.USER_REVOKE_ROLE),
            "RoleAdd": self._change(Kind.ROLE_ADD),
            "RoleGet": self.role_get,
            "RoleList": self.role_list,
            "RoleDelete": self._change(Kind.ROLE_DELETE),
            "RoleGrantPermission": self.role_grant_permission,
            "RoleRevokePermission": self._change(Kind.ROLE_REVOKE_PERMISSION),
        }
        return {f"/etcdserverpb.Auth/{name}": method for name, method in methods.items()}

    def close(self) -> None:
        self._thread.shutdown(wait=False, cancel_futures=True)

    # Passwords

    @reply_errors
    def authenticate(self, data: bytes, call: Call) -> None:
        request = m.AuthenticateRequest.FromString(data)

        async def work() -> None:
            # Another member may have just enabled authentication or changed the user.
            await self._member.engine.read_barrier()
            password, known = request.password.encode(), self._find_hash(request.name)
            if not await self._in_thread(lambda: _fits(password, known)):
                raise errors.AuthFailed
            token = self._member.tokens.draw()
            # A client may use the token on any member, so all members need it. The suffix `applied` follows upstream's
            # format and makes the token different from earlier ones.
            token = f"{token}.{self._member.engine.applied}"
            given = m.AuthToken(name=request.name, password=known, token=token)
            await self._member.engine.propose_and_wait(Kind.TOKEN, given.SerializeToString(), given)
            call.reply(m.AuthenticateResponse(header=self._member.current_header(), token=token).SerializeToString())

        self._member.spawn(work(), call)

    def _find_hash(self, name: str) -> bytes:
        """Returns the hash of a user's password. Raises AuthError."""
        if not self._auth.enabled:
            raise errors.AuthNotEnabled
        user = self._auth.users.get(name)
        if user is None:
            raise errors.AuthFailed
        if user.no_password:
            raise errors.NoPasswordUser
        return user.password_hash

    @reply_errors
    def user_add(self, data: bytes, call: Call) -> None:
        request = m.AuthUserAddRequest.FromString(data)
        if not request.name:
            raise errors.UserEmpty
        if request.options.no_password:
            request.password = ""
            self._propose(call, Kind.USER_ADD, request)
        else:
            self._with_hash(call, Kind.USER_ADD, request)

    @reply_errors
    def user_change_password(self, data: bytes, call: Call) -> None:
        self._with_hash(call, Kind.USER_CHANGE_PASSWORD, m.AuthUserChangePasswordRequest.FromString(data))

    def _with_hash(self, call: Call, kind: Kind, request: Any) -> None:
        """Proposes a request after hashing its password. Some clients send the hash themselves."""
        if self._auth.enabled:
            self._member.require_admin(call)  # check first: hashing is expensive
        password = request.password.encode()
        if len(password) > PASSWORD_MAX_BYTES:
            call.finish(grpc.INVALID_ARGUMENT, f"etcdserver: a password has at most {PASSWORD_MAX_BYTES} bytes")
            return
        request.password = ""
        if request.hashedPassword:
            self._propose(call, kind, request)
            return

        async def work() -> None:
            request.hashedPassword = (
                await self._in_thread(lambda: bcrypt.hashpw(password, bcrypt.gensalt(self._cost)))
            ).decode()
            self._propose(call, kind, request)

        self._member.spawn(work(), call)

    async def _in_thread(self, work: Callable[[], Any]) -> Any:
        if self._hashing >= HASHING_MAX:
            raise Overloaded("etcdserver: too many requests")
        self._hashing += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(self._thread, work)
        finally:
            self._hashing -= 1

    # Changes

    def _change(self, kind: Kind) -> Unary:
        """Returns the method for a request that can be proposed unchanged."""

        def method(self: "AuthServices", data: bytes, call: Call) -> None:
            self._propose(call, kind, MESSAGES[kind].FromString(data))

        guarded = reply_errors(method)
        return lambda data, call: guarded(self, data, call)

    def _propose(self, call: Call, kind: Kind, request: Any) -> None:
        answered = self._member.make_reply(call, lambda _: m.AuthResponse(header=self._member.current_header()))
        self._member.propose(call, kind, request.SerializeToString(), request, answered)

    @reply_errors
    def role_grant_permission(self, data: bytes, call: Call) -> None:
        request = m.AuthRoleGrantPermissionRequest.FromString(data)
        if not request.HasField("perm"):
            raise errors.PermissionNotGiven
        if request.perm.permType not in m.Permission.Type.values():
            call.finish(grpc.INVALID_ARGUMENT, f"etcdserver: unknown permission type {request.perm.permType}")
            return
        if request.perm.range_end not in (b"", b"\0") and request.perm.key >= request.perm.range_end:
            raise errors.InvalidAuthMgmt  # the range is empty
        self._propose(call, Kind.ROLE_GRANT_PERMISSION, request)

    # Reads

    @reply_errors
    def status(self, data: bytes, call: Call) -> None:
        def answer() -> None:
            self._member.require_admin(call)
            response = m.AuthStatusResponse(
                header=self._member.current_header(), enabled=self._auth.enabled, authRevision=self._auth.revision
            )
            call.reply(response.SerializeToString())

        self._member.read(call, answer)

    @reply_errors
    def user_get(self, data: bytes, call: Call) -> None:
        """Returns a user's roles. Every user may read their own entry."""
        name = m.AuthUserGetRequest.FromString(data).name

        def answer() -> None:
            self._admin_or(call, lambda caller: caller.username == name)
            call.reply(
                m.AuthUserGetResponse(
                    header=self._member.current_header(), roles=self._auth.user(name).roles
                ).SerializeToString()
            )

        self._member.read(call, answer)

    @reply_errors
    def user_list(self, data: bytes, call: Call) -> None:
        def answer() -> None:
            self._member.require_admin(call)
            call.reply(
                m.AuthUserListResponse(
                    header=self._member.current_header(), users=sorted(self._auth.users)
                ).SerializeToString()
            )

        self._member.read(call, answer)

    @reply_errors
    def role_get(self, data: bytes, call: Call) -> None:
        """Returns a role's permissions. Every user may read their own roles."""
        name = m.AuthRoleGetRequest.FromString(data).role

        def answer() -> None:
            self._admin_or(
                call,
                lambda caller: caller.username in self._auth.users and name in self._auth.users[caller.username].roles,
            )
            permissions = [permission_message(each) for each in self._auth.role(name)]
            call.reply(
                m.AuthRoleGetResponse(header=self._member.current_header(), perm=permissions).SerializeToString()
            )

        self._member.read(call, answer)

    @reply_errors
    def role_list(self, data: bytes, call: Call) -> None:
        def answer() -> None:
            self._member.require_admin(call)
            call.reply(
                m.AuthRoleListResponse(
                    header=self._member.current_header(), roles=sorted(self._auth.roles)
                ).SerializeToString()
            )

        self._member.read(call, answer)

    def _admin_or(self, call: Call, allowed: Callable[[Caller], bool]) -> None:
        caller = self._member.identify_caller(call)
        if caller is None or not allowed(caller):
            self._auth.check_admin(caller)


def _fits(password: bytes, known: bytes) -> bool:
    try:
        return len(password) <= PASSWORD_MAX_BYTES and bcrypt.checkpw(password, known)
    except ValueError:
        return False  # the stored hash is not a bcrypt hash
