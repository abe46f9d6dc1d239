"""The client for runtimes and plugins reports an answer that it cannot decode as a failed call."""

import asyncio

import grpc.aio
import pytest
from google.protobuf.wrappers_pb2 import BytesValue, StringValue

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.component_base.grpc.server import serve_socket


def test_an_answer_of_another_type_is_an_error_of_the_call(tmp_path_factory):
    path = tmp_path_factory.mktemp("grpc") / "s"

    async def answer(request):
        return BytesValue(value="é".encode("latin-1"))

    async def main():
        async with serve_socket(path, {"Plugin": {"Name": (answer, StringValue)}}):
            channel = SocketChannel(str(path))
            with pytest.raises(grpc.aio.AioRpcError, match="expected type"):
                await channel.call("/Plugin/Name", StringValue(), StringValue, 60)
            await channel.close()

    asyncio.run(main())
