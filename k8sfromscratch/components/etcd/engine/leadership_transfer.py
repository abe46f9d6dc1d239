"""Leadership transfer to another member (thesis §3.10)."""

import asyncio
from collections.abc import Callable

from k8sfromscratch.components.etcd.engine.group import TransferTimedOut
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import ProposalDropped


async def transfer_leadership(
    node: RawNode, to: int, listeners: list[Callable[[int], None]], wake: Callable[[], None], within_s: float
) -> None:
    """Transfers the leadership and waits until the other member leads. Raises TransferTimedOut.

    The functions in `listeners` are called with each new leader. Proposals wait during the transfer. If it fails,
    this member continues to lead.
    """
    moved = asyncio.Event()

    def changed(leader: int) -> None:
        if leader == to:
            moved.set()

    listeners.append(changed)
    try:
        node.transfer_leadership(to)
        wake()
        async with asyncio.timeout(within_s):
            await moved.wait()
    except (TimeoutError, ProposalDropped) as error:
        raise TransferTimedOut from error
    finally:
        listeners.remove(changed)
