"""Counts the gRPC calls of clients, and the bytes of their connections.

The difference between started and handled calls of a streaming method is the number of its open streams.
"""

from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, Metric

from k8sfromscratch.core.protocols.rpc import grpc

_CODES = {
    grpc.OK: "OK",
    grpc.CANCELLED: "Canceled",
    grpc.UNKNOWN: "Unknown",
    grpc.INVALID_ARGUMENT: "InvalidArgument",
    grpc.DEADLINE_EXCEEDED: "DeadlineExceeded",
    grpc.NOT_FOUND: "NotFound",
    grpc.PERMISSION_DENIED: "PermissionDenied",
    grpc.RESOURCE_EXHAUSTED: "ResourceExhausted",
    grpc.FAILED_PRECONDITION: "FailedPrecondition",
    grpc.ABORTED: "Aborted",
    grpc.OUT_OF_RANGE: "OutOfRange",
    grpc.UNIMPLEMENTED: "Unimplemented",
    grpc.INTERNAL: "Internal",
    grpc.UNAVAILABLE: "Unavailable",
    grpc.DATA_LOSS: "DataLoss",
    grpc.UNAUTHENTICATED: "Unauthenticated",
}
_STREAMS = {
    "/etcdserverpb.Watch/Watch": "bidi_stream",
    "/etcdserverpb.Lease/LeaseKeepAlive": "bidi_stream",
    "/etcdserverpb.Maintenance/Snapshot": "server_stream",
    "/v3electionpb.Election/Observe": "server_stream",
}
_LABELS = ("grpc_type", "grpc_service", "grpc_method")


class RpcStats:
    __slots__ = ("handled", "received_bytes", "sent_bytes", "started")

    def __init__(self) -> None:
        self.received_bytes = self.sent_bytes = 0
        self.started: dict[str, int] = {}
        """Method, for example `/etcdserverpb.KV/Put` -> the number of its calls."""
        self.handled: dict[tuple[str, int], int] = {}
        """Method and status code -> the number of calls that have ended."""

    def start(self, method: str) -> None:
        self.started[method] = self.started.get(method, 0) + 1

    def end(self, method: str, code: int) -> None:
        key = method, code
        self.handled[key] = self.handled.get(key, 0) + 1

    def collect(self) -> Iterator[Metric]:
        started = CounterMetricFamily("grpc_server_started", "Calls that clients have started", labels=_LABELS)
        for method, count in self.started.items():
            started.add_metric(_build_labels(method), count)
        yield started
        handled = CounterMetricFamily(
            "grpc_server_handled", "Calls that have ended, by status code", labels=(*_LABELS, "grpc_code")
        )
        for (method, code), count in self.handled.items():
            handled.add_metric([*_build_labels(method), _CODES.get(code, "Unknown")], count)
        yield handled
        yield CounterMetricFamily(
            "etcd_network_client_grpc_received_bytes", "Bytes received from clients", value=self.received_bytes
        )
        yield CounterMetricFamily("etcd_network_client_grpc_sent_bytes", "Bytes sent to clients", value=self.sent_bytes)


def _build_labels(method: str) -> list[str]:
    _, service, name = method.split("/", 2)
    return [_STREAMS.get(method, "unary"), service, name]
