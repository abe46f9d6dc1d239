"""Worker that processes the keys of a queue with several tasks. Reconcilers without a plan use it.

handler of an informer ──► worker.queue.add(key) ──► sync(key)
                                    ▲                   │ error
                                    └── growing delay ──┘
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from k8sfromscratch.api.errors import ApiError, Conflict, NotFound
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.client.workqueue import WorkQueue
from k8sfromscratch.component_base.clock import Env

log = logging.getLogger(__name__)


class KeyWorker:
    def __init__(
        self,
        name: str,
        env: Env,
        sync: Callable[[str], Awaitable[None]],
        *,
        tasks: int,
        expected: tuple[type[Exception], ...] = (),
    ) -> None:
        """`sync` can raise ApiError, TransportError and the `expected` errors. Each failed key is processed again.

        Other errors are bugs. The worker logs them with their traceback, since a bug in the handling of one object must
        not stop the others.

        One namespace uses at most `tasks`. One more task runs, so that its slow keys do not delay other namespaces.
        """
        self.queue = WorkQueue(env, name=name, workers_per_namespace=tasks)
        self._name, self._sync, self._tasks = name, sync, tasks
        self._expected: tuple[type[Exception], ...] = (ApiError, TransportError, *expected)

    async def run(self) -> None:
        """Runs until canceled."""
        async with asyncio.TaskGroup() as tasks:
            for _ in range(self._tasks + 1):
                tasks.create_task(self._work())

    async def _work(self) -> None:
        while True:
            key = await self.queue.get()
            try:
                await self._sync(key)
                self.queue.forget(key)
            except (Conflict, NotFound) as error:  # usually because the cache is older than the object
                log.debug("%s: %s: %s", self._name, key, error)
                self.queue.add_rate_limited(key)
            except self._expected as error:
                log.warning("%s: %s: %s", self._name, key, error)
                self.queue.add_rate_limited(key)
            except Exception:
                log.exception("%s: %s", self._name, key)
                self.queue.add_rate_limited(key)
            finally:
                self.queue.done(key)
