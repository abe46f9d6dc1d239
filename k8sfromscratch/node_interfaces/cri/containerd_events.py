"""Subscribes to the starts and ends of containers with containerd's own API. CRI's events need containerd 1.7."""

from collections.abc import AsyncIterator
from typing import Any

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

TOPICS = ("/containers/create", "/containers/delete", "/tasks/start", "/tasks/exit", "/tasks/delete")

_PACKAGE = "containerd.services.events.v1"
_messages = load_proto("containerd_events")


def subscribe(channel: SocketChannel) -> AsyncIterator[Any]:
    """Yields a message without fields for each event. Raises grpc.aio.AioRpcError, also for other runtimes."""
    request = _messages.SubscribeRequest(filters=[f'topic=="{topic}"' for topic in TOPICS])
    return channel.stream(f"/{_PACKAGE}.Events/Subscribe", request, _messages.Envelope)
