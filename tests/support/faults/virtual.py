"""Runs tests on virtual time: an hour of a cluster takes a second, and the same seed results in the same run."""

import asyncio
import random
from collections.abc import Callable, Coroutine
from datetime import UTC, datetime
from typing import Any, TypeVar

from k8sfromscratch.component_base.clock import Env, LoopClock
from k8sfromscratch.component_base.virtual_time.loop import Deadlock, VirtualLoop

__all__ = ["EPOCH", "Deadlock", "VirtualLoop", "run_virtual", "virtual_env"]

T = TypeVar("T")

EPOCH = datetime(2026, 1, 1, tzinfo=UTC)


def virtual_env(seed: int) -> Env:
    """Returns an Env for a running virtual loop."""
    return Env(clock=LoopClock(EPOCH), rng=random.Random(seed))


def run_virtual(
    main: Callable[[Env], Coroutine[Any, Any, T]],
    seed: int = 0,
    *,
    new_event_loop: Callable[[], VirtualLoop] = VirtualLoop,
) -> T:
    """Runs `main(env)` on a new virtual loop with a seeded random source. Returns its result."""
    with asyncio.Runner(loop_factory=new_event_loop) as runner:
        return runner.run(main(virtual_env(seed)))
