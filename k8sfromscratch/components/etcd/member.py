"""Functions that all services of an etcd member share: its identity, authentication of callers, proposals and errors.

request ─► method, wrapped in `reply_errors` ─► propose ─► engine ─(durable, applied)─► reply

The caller is identified by a token or by the client's certificate. An error, whether raised at once or when the
proposal is applied, becomes the status of the call with etcd's code and message.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from functools import wraps
from typing import Any, TypeVar

from google.protobuf.message import DecodeError

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.connection import Call
from k8sfromscratch.components.etcd.decisions.auth import Caller
from k8sfromscratch.components.etcd.decisions.responses import make_header_writer
from k8sfromscratch.components.etcd.disk.lmdb_backend import Checksum
from k8sfromscratch.components.etcd.engine import group
from k8sfromscratch.components.etcd.engine.engine import TXN_OPS_MAX, Done, Engine, Overloaded
from k8sfromscratch.components.etcd.engine.proposals import create_waiter
from k8sfromscratch.components.etcd.engine.state_machine import ALARM_ACTIVATE, ALARM_NOSPACE, Kind, on_behalf
from k8sfromscratch.components.etcd.mvcc import auth_errors, errors
from k8sfromscratch.components.etcd.tokens import Tokens
from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.core.protocols.rpc.headers import header
from k8sfromscratch.storage.interface import StorageError

VERSION = "3.5.21"
"""The version of etcd whose behavior we implement. Clients select features by it."""
OLD_REVISION_TRIES = 10
"""How often a proposal is repeated because users or roles changed in the meantime."""
ANYBODYS = frozenset((Kind.COMPACT, Kind.GRANT, Kind.ALARM))
"""Changes that etcd also accepts from unauthenticated clients when authentication is enabled."""

_CODES: Mapping[type[Exception], int] = {
    errors.Compacted: grpc.OUT_OF_RANGE,
    errors.FutureRevision: grpc.OUT_OF_RANGE,
    errors.LeaseNotFound: grpc.NOT_FOUND,
    errors.LeaseExists: grpc.FAILED_PRECONDITION,
    errors.DuplicateKey: grpc.INVALID_ARGUMENT,
    errors.KeyNotFound: grpc.INVALID_ARGUMENT,
    convert.RequestError: grpc.INVALID_ARGUMENT,
    Overloaded: grpc.RESOURCE_EXHAUSTED,
    auth_errors.UserEmpty: grpc.INVALID_ARGUMENT,
    auth_errors.RoleEmpty: grpc.INVALID_ARGUMENT,
    auth_errors.AuthFailed: grpc.INVALID_ARGUMENT,
    auth_errors.InvalidAuthMgmt: grpc.INVALID_ARGUMENT,
    auth_errors.PermissionNotGiven: grpc.INVALID_ARGUMENT,
    auth_errors.OldRevision: grpc.INVALID_ARGUMENT,
    auth_errors.PermissionDenied: grpc.PERMISSION_DENIED,
    auth_errors.InvalidAuthToken: grpc.UNAUTHENTICATED,
    auth_errors.NoPasswordUser: grpc.UNKNOWN,
    group.MemberNotFound: grpc.NOT_FOUND,
}


class Corrupt(StorageError):
    """The alarm CORRUPT is active: the members' data differs, so requests are rejected until an administrator acts."""


def fail(call: Call, error: Exception) -> None:
    """Ends a call with etcd's code and message for an error. Raises the error again if it is unexpected."""
    code = _CODES.get(type(error))
    if isinstance(error, StorageError) and code is not None:
        call.finish(code, f"etcdserver: {error}")
    elif code is not None:
        call.finish(code, str(error))
    elif isinstance(error, auth_errors.AuthError):
        call.finish(grpc.FAILED_PRECONDITION, str(error))
    elif isinstance(error, Corrupt):
        call.finish(grpc.DATA_LOSS, "etcdserver: corrupt cluster")
    elif isinstance(error, group.MembershipRefused | group.NotLeader | group.BadTransferee):
        call.finish(grpc.FAILED_PRECONDITION, f"etcdserver: {error}")
    elif isinstance(error, StorageError):
        call.finish(grpc.UNAVAILABLE, f"etcdserver: {error}")
    elif isinstance(error, DecodeError):
        call.finish(grpc.INTERNAL, "grpc: cannot decode the request")
    else:
        raise error


S = TypeVar("S")


def reply_errors(method: Callable[[S, bytes, Call], None]) -> Callable[[S, bytes, Call], None]:
    """Decorates a method of a service: errors that it raises become the status of the call."""

    @wraps(method)
    def guarded(self: S, data: bytes, call: Call) -> None:
        try:
            method(self, data, call)
        except (errors.MvccError, convert.RequestError, DecodeError, StorageError) as error:
            fail(call, error)

    return guarded


class Member:
    def __init__(
        self,
        engine: Engine,
        env: Env,
        *,
        member_id: int,
        cluster_id: int,
        client_cert_auth: bool = False,
        token_ttl_s: float = 300.0,
        request_max_bytes: int = 1_572_864,
        txn_ops_max: int = TXN_OPS_MAX,
    ) -> None:
        self.engine, self.env, self.id, self.cluster_id = engine, env, member_id, cluster_id
        self.store, self.auth, self.alarms = engine.store, engine.machine.auth, engine.machine.alarms
        self._header_term, self._write_header = 0, make_header_writer(cluster_id, member_id, 0)
        self.tokens = Tokens(env, token_ttl_s)
        self.txn_ops_max, self._request_max_bytes = txn_ops_max, request_max_bytes
        self._client_cert_auth = client_cert_auth
        self._tasks: set[asyncio.Task[None]] = set()
        engine.machine.token_given = lambda name, token: self.tokens.give(token, name, self.auth)
        engine.machine.tokens_ended = self.tokens.clear
        engine.database.on_quota_exceeded = self._raise_no_space

    @property
    def is_learner(self) -> bool:
        own = self.engine.members.get(self.id)
        return own is not None and own.is_learner

    def header(self, revision: int) -> Any:
        return m.ResponseHeader(
            cluster_id=self.cluster_id, member_id=self.id, revision=revision, raft_term=self.engine.term
        )

    def encode_header(self, revision: int) -> bytes:
        """Returns the same header encoded. Most responses use it."""
        if self.engine.term != self._header_term:
            self._header_term = self.engine.term
            self._write_header = make_header_writer(self.cluster_id, self.id, self._header_term)
        return self._write_header(revision)

    def current_header(self) -> Any:
        return self.header(self.store.revision)

    # Reads

    def linearizable(self, done: Callable[[Exception | None], None]) -> None:
        """Calls `done` when this member has applied everything that was acknowledged before the call, or with an error
        if that cannot be confirmed.
        """
        self.engine.linearizable(done)

    def read(self, call: Call, answer: Callable[[], None]) -> None:
        """Calls `answer` when a linearizable read is possible. Its errors become the status of the call."""

        def ready(error: Exception | None) -> None:
            try:
                if error is not None:
                    raise error
                answer()
            except (errors.MvccError, StorageError) as refused:
                fail(call, refused)

        self.engine.linearizable(ready)

    # Authentication

    def identify_caller(self, call: Call) -> Caller | None:
        """Returns the authenticated user, or None without credentials or authentication. Raises InvalidAuthToken."""
        if not self.auth.enabled:
            return None
        token = header(call.metadata, "token") or header(call.metadata, "authorization")
        if token:
            return Caller(self.tokens.user(token, self.auth), self.auth.revision)
        if self._client_cert_auth and (name := call.common_name):
            return Caller(name, self.auth.revision)
        return None

    def require_admin(self, call: Call) -> None:
        """Raises AuthError if authentication is enabled and the caller does not have the role root."""
        self.auth.check_admin(self.identify_caller(call))

    # Changes

    def propose(self, call: Call, kind: Kind, payload: bytes, op: Any, done: Done) -> None:
        """Proposes a change with the caller's permissions. The engine calls `done` with the result. Raises AuthError."""
        if not self.auth.enabled:
            self.engine.propose(kind, payload, op, done)
        else:
            self._propose_for(call, kind, payload, op, done, OLD_REVISION_TRIES)

    def _propose_for(self, call: Call, kind: Kind, payload: bytes, op: Any, done: Done, tries: int) -> None:
        caller = self.identify_caller(call)
        if caller is None:
            if kind not in ANYBODYS:
                raise auth_errors.UserEmpty
            self.engine.propose(kind, payload, op, done)
            return

        def again(result: Any, error: Exception | None) -> None:
            if not isinstance(error, auth_errors.OldRevision) or tries <= 1:
                done(result, error)
                return
            try:
                if self.auth.enabled:
                    self._propose_for(call, kind, payload, op, done, tries - 1)
                else:
                    self.engine.propose(kind, payload, op, done)
            except auth_errors.AuthError as refused:
                done(None, refused)

        self.engine.propose(Kind.ON_BEHALF, *on_behalf(caller, kind, payload, op), again)

    async def propose_and_wait(self, call: Call, kind: Kind, payload: bytes, op: Any) -> Any:
        """Proposes a change and returns its result. Raises MvccError, StorageError."""
        future, done = create_waiter()
        self.propose(call, kind, payload, op, done)
        return await future

    def make_reply(self, call: Call, response: Callable[[Any], Any]) -> Done:
        """Returns a callback for `propose` that replies with `response(result)` or with the error."""

        def done(result: Any, error: Exception | None) -> None:
            if error is not None:
                fail(call, error)
            else:
                call.reply(response(result).SerializeToString())

        return done

    def has_room(self, data: bytes, call: Call, *, puts: bool = True) -> bool:
        """Returns whether the request is small enough and the store has room for it. Otherwise it ends the call.

        A full store still accepts deletions and compactions, which free space. It remains full until the alarm is
        disarmed.
        """
        if len(data) > self._request_max_bytes:
            call.finish(grpc.INVALID_ARGUMENT, "etcdserver: request is too large")
            return False
        if puts and (self.alarms.no_space or self.engine.database.over_quota):
            self._raise_no_space()
            call.finish(grpc.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
            return False
        return True

    def _raise_no_space(self) -> None:
        """Raises the alarm NOSPACE for the whole cluster, because the other members must stop writing, too."""
        if not self.alarms.no_space:
            raised = m.AlarmRequest(action=ALARM_ACTIVATE, memberID=self.id, alarm=ALARM_NOSPACE)
            self.engine.propose(Kind.ALARM, raised.SerializeToString(), raised)

    def check_not_corrupt(self) -> None:
        """Raises Corrupt if that alarm is active."""
        if self.alarms.corrupt:
            raise Corrupt

    async def checksum(self, revision: int) -> Checksum:
        """Returns the hash of all stored versions of the keys, up to a revision. 0 is the latest one.

        Raises Compacted, FutureRevision, Unavailable.
        """
        if revision > self.store.revision:
            raise errors.FutureRevision
        found = await self.engine.database.checksum(revision)
        if found.revision < found.compact_revision:
            raise errors.Compacted(found.compact_revision)
        return found

    async def hash_kv(self, revision: int) -> Any:
        """Returns the same hash as a message for clients and other members."""
        found = await self.checksum(revision)
        return m.HashKVResponse(header=self.current_header(), hash=found.crc32, compact_revision=found.compact_revision)

    # Background work for a call

    def spawn(self, work: Coroutine[Any, Any, None], call: Call) -> asyncio.Task[None]:
        """Starts a task that ends with the member at the latest. Its errors become the status of the call."""

        async def run() -> None:
            try:
                await work
            except (errors.MvccError, StorageError, InterruptedError, OSError) as error:
                fail(call, error if not isinstance(error, OSError) else StorageError(str(error)))

        task = asyncio.get_running_loop().create_task(run())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def close(self) -> None:
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
