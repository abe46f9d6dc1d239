"""The KV and Watch services of etcd. Each method is a function of the request's bytes and the call.

Writes are answered after a quorum has stored them and this member has applied them. Linearizable reads wait until this
member has applied every write that was acknowledged before the read. Serializable reads are answered at once.

A single-member cluster applies only entries that are on its disk. Its reads therefore need not wait, and never return
data that a crash could undo.
"""

from typing import Any

from k8sfromscratch.components.etcd.connection import Call, OpenStream, Unary
from k8sfromscratch.components.etcd.decisions import responses
from k8sfromscratch.components.etcd.decisions.auth import READ
from k8sfromscratch.components.etcd.decisions.responses import answer_range
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.member import Member, fail, reply_errors
from k8sfromscratch.components.etcd.watch import WatchHub, WatchStream
from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd.messages import messages as m


class KvServices:
    def __init__(self, member: Member) -> None:
        self._member, self._engine = member, member.engine
        self.header = member.encode_header
        self.hub = WatchHub(member)

    def unary(self) -> dict[str, Unary]:
        return {
            "/etcdserverpb.KV/Range": self.range,
            "/etcdserverpb.KV/Put": self.put,
            "/etcdserverpb.KV/DeleteRange": self.delete_range,
            "/etcdserverpb.KV/Txn": self.txn,
            "/etcdserverpb.KV/Compact": self.compact,
        }

    def streams(self) -> dict[str, OpenStream]:
        return {"/etcdserverpb.Watch/Watch": lambda call: WatchStream(call, self.hub)}

    # KV

    @reply_errors
    def range(self, data: bytes, call: Call) -> None:
        request = m.RangeRequest.FromString(data)
        op = convert.range_op(request)

        def answer() -> None:
            self._member.check_not_corrupt()  # check again: the alarm may have changed while the read waited
            if self._member.auth.enabled:
                self._member.auth.check(self._member.identify_caller(call), op.key, op.range_end, READ)
            store = self._engine.store
            call.reply(answer_range(store, op, self.header(store.revision)))

        if request.serializable:
            answer()
        else:
            self._member.read(call, answer)

    @reply_errors
    def put(self, data: bytes, call: Call) -> None:
        op = responses.decode_simple_put(data) or convert.put_op(m.PutRequest.FromString(data))
        self._member.check_not_corrupt()
        if not self._member.has_room(data, call):
            return

        def done(result: Any, error: Exception | None) -> None:
            if error is not None:
                fail(call, error)
            else:
                call.reply(responses.put_response(result.responses[0], self.header(result.revision)))

        self._member.propose(call, Kind.PUT, data, op, done)

    @reply_errors
    def delete_range(self, data: bytes, call: Call) -> None:
        op = convert.delete_op(m.DeleteRangeRequest.FromString(data))
        self._member.check_not_corrupt()

        def done(result: Any, error: Exception | None) -> None:
            if error is not None:
                fail(call, error)
            else:
                call.reply(responses.delete_response(result.responses[0], self.header(result.revision)))

        self._member.propose(call, Kind.DELETE, data, op, done)

    @reply_errors
    def txn(self, data: bytes, call: Call) -> None:
        request = m.TxnRequest.FromString(data)
        op = convert.txn_op(request, self._member.txn_ops_max)
        if not op.writes:

            def answer() -> None:
                self._member.check_not_corrupt()
                if self._member.auth.enabled:
                    self._engine.machine.check(self._member.identify_caller(call), Kind.TXN, op)
                result, _ = self._engine.store.txn(op)
                call.reply(responses.txn_response(result, self.header))

            if _serializable(request):
                answer()
            else:
                self._member.read(call, answer)
            return
        self._member.check_not_corrupt()
        if not self._member.has_room(data, call, puts=op.puts):
            return

        def done(result: Any, error: Exception | None) -> None:
            if error is not None:
                fail(call, error)
            else:
                call.reply(responses.txn_response(result, self.header))

        self._member.propose(call, Kind.TXN, data, op, done)

    @reply_errors
    def compact(self, data: bytes, call: Call) -> None:
        request = m.CompactionRequest.FromString(data)

        def reply() -> None:
            call.reply(m.CompactionResponse(header=self._member.current_header()).SerializeToString())

        async def reply_when_gone() -> None:
            await self._engine.database.flush()
            reply()

        def done(_: Any, error: Exception | None) -> None:
            if error is not None:
                fail(call, error)
            elif request.physical:  # respond after the compacted data is deleted from this member's file
                self._member.spawn(reply_when_gone(), call)
            else:
                reply()

        self._member.propose(call, Kind.COMPACT, data, request.revision, done)


def _serializable(request: Any) -> bool:
    """Returns whether this member may answer all reads of a transaction from its own state."""
    return all(
        op.request_range.serializable
        for op in (*request.success, *request.failure)
        if op.WhichOneof("request") == "request_range"
    )
