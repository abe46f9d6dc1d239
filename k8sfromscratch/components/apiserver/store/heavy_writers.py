"""Reports the user and the object that fill etcd, in the log and as an Event in the namespace kube-system.

Only the apiserver that serves a write knows its user. With Events, `kfs cluster check` finds the reports of all
apiservers and workers in one place, which tenants cannot read.
"""

import asyncio
import logging

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.store.space import Space
from k8sfromscratch.core.heavy_writer import HeavyWriter

log = logging.getLogger(__name__)

PERIOD_S = 10.0
_NOTABLE = 0.02
"""While room is short, the heaviest writer is reported if it has written this part of the quota."""
_EXCESSIVE = 0.1
"""A writer is always reported if it has written this part of the quota in the last minutes."""


async def run(space: Space, client: Client, clock: Clock) -> None:
    """Reports periodically until it is canceled. Also lets the writers' accounts age."""
    while True:
        began_s = clock.monotonic()
        await asyncio.sleep(PERIOD_S)
        space.accounts.age(clock.monotonic() - began_s, space.usage.quota_bytes, clock.monotonic())
        writer = _find_writer(space, clock.monotonic() - PERIOD_S)
        space.is_tight = False
        if writer is not None:
            log.warning("%s", writer.describe())
            try:
                await client.update(EVENTS, writer.build_event(clock.now()))
            except ApiError as error:
                log.warning("cannot store the Event about this writer: %s", error)


def _find_writer(space: Space, since_s: float) -> HeavyWriter | None:
    account = space.accounts.find_heaviest()
    quota_bytes = space.usage.quota_bytes
    if account is None or not quota_bytes:
        return None
    is_notable = space.is_tight and account.weight_bytes >= _NOTABLE * quota_bytes
    is_excessive = account.changed_s >= since_s and account.written_bytes >= _EXCESSIVE * quota_bytes
    if not is_notable and not is_excessive:
        return None
    return HeavyWriter(*account.find_main_target(), int(account.weight_bytes), space.usage.occupied_bytes, quota_bytes)
