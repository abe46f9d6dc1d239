"""The checks behind /healthz, /livez and /readyz.

    checks = await health.checks("readyz")      {"ping": …, "etcd": …, "poststarthook/NAME": …}

The apiserver removes a post-start hook from `hooks_pending` when the hook has finished, and sets `is_stopping` when it
shuts down. `component_base.telemetry.health` creates the response from the checks.
"""

import asyncio
from collections.abc import Callable, Iterable

from k8sfromscratch.api import errors
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.telemetry.health import Check, task_check
from k8sfromscratch.components.apiserver.aggregation.controller import HOOK as REGISTRATION_HOOK
from k8sfromscratch.components.apiserver.store.feed import Feed

_STORE_TIMEOUT_S = 2.0
"""The time limit for a read from the store. The value is the default of upstream's --etcd-readycheck-timeout."""


class Health:
    def __init__(
        self, env: Env, feed: Feed, hooks: Iterable[str], kms_problem: Callable[[], str | None] | None
    ) -> None:
        """`hooks` are the names of the post-start hooks. `kms_problem` is None without encryption at rest."""
        self._env, self._feed, self._kms_problem = env, feed, kms_problem
        self._hooks = tuple(hooks)
        self.hooks_pending = list(self._hooks)
        self.is_stopping = False

    async def checks(self, endpoint: str) -> dict[str, Check]:
        """Returns the checks of an endpoint by name. `endpoint` is `healthz`, `livez` or `readyz`."""
        checks: dict[str, Check] = {
            "ping": lambda: None,
            "etcd": lambda: None if self._feed.is_connected else "the watch on the store is down",
            "autoregister-completion": self._hook_check(REGISTRATION_HOOK),
            **task_check(self._env),
        }
        if endpoint == "readyz":
            store_problem = await self.find_store_problem()
            checks["etcd-readiness"] = lambda: store_problem
            checks["informer-sync"] = lambda: None if self._feed.is_synced else "the watch cache is not filled yet"
            checks["shutdown"] = lambda: "process is shutting down" if self.is_stopping else None
        if self._kms_problem is not None:
            checks["kms-providers"] = self._kms_problem
        return checks | {f"poststarthook/{name}": self._hook_check(name) for name in self._hooks}

    def _hook_check(self, name: str) -> Check:
        return lambda: "not finished" if name in self.hooks_pending else None

    async def find_store_problem(self) -> str | None:
        """Returns why a linearizable read fails, or None if it succeeds.

        The state of the watch is not enough, because a watch stays open when the store loses its quorum.
        """
        try:
            async with asyncio.timeout(_STORE_TIMEOUT_S):
                await self._feed.read_revision()
        except TimeoutError:
            return f"the store did not answer a linearizable read within {_STORE_TIMEOUT_S:g} s"
        except errors.ServiceUnavailable as error:
            return error.message
        return None
