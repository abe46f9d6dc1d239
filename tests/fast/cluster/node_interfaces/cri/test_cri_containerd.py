"""The CRI client without a server."""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import (
    RuntimeUnavailable,
)


def test_a_socket_without_a_server(tmp_path: Path) -> None:
    async def main() -> None:
        runtime = CriRuntime(f"unix://{tmp_path}/none.sock")
        with pytest.raises(RuntimeUnavailable, match="Version on unix://"):
            await runtime.version()
        await runtime.close()

    asyncio.run(main())


def test_only_unix_sockets_are_accepted() -> None:
    with pytest.raises(ValueError, match="only unix:///PATH"):
        CriRuntime("tcp://1.2.3.4:5")
