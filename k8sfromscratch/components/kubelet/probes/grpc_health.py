"""Checks the health of a container with the standard gRPC service grpc.health.v1.Health, for gRPC probes.

The messages are upstream's.
"""

import asyncio

import grpc
import grpc.aio

from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

SERVING = 1
_STATUSES = ("UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN")
_CHECK = "/grpc.health.v1.Health/Check"

messages = load_proto("grpc_health")


async def check_health(host: str, port: int, service: str, timeout_s: float, user_agent: str) -> str:
    """Returns why the service is not healthy, or an empty string if it is."""
    address = format_host(host, port)
    options = [
        ("grpc.primary_user_agent", user_agent),
        ("grpc.enable_http_proxy", 0),
        # Channels with equal addresses would otherwise share the reconnect delay of the last failed probe.
        ("grpc.use_local_subchannel_pool", 1),
    ]
    deadline = asyncio.get_running_loop().time() + timeout_s
    async with grpc.aio.insecure_channel(address, options=options) as channel:
        try:
            async with asyncio.timeout_at(deadline):
                await channel.channel_ready()
        except TimeoutError:
            return f'timeout: failed to connect service "{address}" within {timeout_s:g}s: context deadline exceeded'
        call = channel.unary_unary(
            _CHECK,
            request_serializer=messages.HealthCheckRequest.SerializeToString,
            response_deserializer=messages.HealthCheckResponse.FromString,
        )
        left_s = max(deadline - asyncio.get_running_loop().time(), 0.001)
        try:
            answer = await call(messages.HealthCheckRequest(service=service), timeout=left_s)
        except grpc.aio.AioRpcError as error:
            return _describe_error(error, timeout_s)
    if answer is None:  # grpc returns this for a message that it cannot parse
        return "error: health rpc probe failed: grpc: failed to unmarshal the received message"
    if answer.status == SERVING:
        return ""
    name = _STATUSES[answer.status] if 0 <= answer.status < len(_STATUSES) else str(answer.status)
    return f'service unhealthy (responded with "{name}")'


def _describe_error(error: grpc.aio.AioRpcError, timeout_s: float) -> str:
    match error.code():
        case grpc.StatusCode.UNIMPLEMENTED:
            text = "error: this server does not implement the grpc health protocol (grpc.health.v1.Health)"
            return f"{text}: {error.details()}"
        case grpc.StatusCode.DEADLINE_EXCEEDED:
            return f"timeout: health rpc did not complete within {timeout_s:g}s"
    return f"error: health rpc probe failed: {error.details()}"
