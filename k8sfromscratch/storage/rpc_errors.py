"""Converts the gRPC errors of etcd to those of the storage interface."""

from typing import NoReturn

from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.channel import RpcError
from k8sfromscratch.storage.interface import (
    Compacted,
    FutureRevision,
    LeaseNotFound,
    NoSpace,
    StorageError,
    TooLarge,
    Unavailable,
)


def translate(error: RpcError) -> NoReturn:
    text = error.text
    if error.code == grpc.OUT_OF_RANGE and "compacted" in text:
        raise Compacted(0) from error
    if error.code == grpc.OUT_OF_RANGE and "future" in text:
        raise FutureRevision(text) from error
    if error.code == grpc.NOT_FOUND and "lease" in text:
        raise LeaseNotFound(text) from error
    if "request is too large" in text or "message larger than max" in text:  # from etcd, and from its gRPC server
        raise TooLarge(text) from error
    if error.code == grpc.RESOURCE_EXHAUSTED and "space" in text:
        raise NoSpace(text) from error
    if error.code == grpc.RESOURCE_EXHAUSTED and "too many requests" in text:
        raise Unavailable(text) from error
    if error.code in (grpc.UNAVAILABLE, grpc.DEADLINE_EXCEEDED, grpc.CANCELLED):
        raise Unavailable(text) from error
    raise StorageError(f"{text} (gRPC code {error.code})") from error
