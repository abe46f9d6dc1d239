"""Runs the long-lived tasks of a component, restarts those that end, and reports them to the health endpoints.

    supervisor.start("informers", informers.run)
        run() raises or returns ──► logged, in `env.failures` ──► pause of 1, 2, 4 … 30 s ──► run() again
        run() raises Fatal      ──► wait() raises it: the process ends, and systemd starts it again

Start every task here that must run as long as its component. Use `restart=False` if the task's state does not allow a
second `run()`; the process then ends with the task. Code that starts a task for one request or object must await it
itself, for example with `run_until_first`.

`/livez`, `/readyz` and `/healthz` of every component fail while `env.failures` has an entry (`health.task_check`).
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from types import TracebackType

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.core.backoff import backoff_s

log = logging.getLogger(__name__)

PAUSE_FIRST_S = 1.0
PAUSE_MAX_S = 30.0
"""A task that fails because of stored data works again at most this long after the data is corrected."""


class TaskFailed(Fatal):
    """A task ended that its component cannot restart."""


class Supervisor:
    """Starts and restarts tasks. Used as a context manager, it cancels the tasks at the end of the block and waits for
    them.
    """

    def __init__(self, env: Env, owner: str) -> None:
        """`owner` is the component or part that the tasks belong to. Logs and health reports contain it."""
        self._env, self._owner = env, owner
        self._tasks: set[asyncio.Task[None]] = set()
        self._fatal: Fatal | None = None
        self._failed = asyncio.Event()

    def start(self, name: str, run: Callable[[], Awaitable[None]], *, restart: bool = True) -> asyncio.Task[None]:
        """Starts a task that calls `run` again whenever it ends. Cancel the returned task to stop it."""
        task = asyncio.create_task(self._keep(f"{self._owner}: {name}", run, restart), name=f"{self._owner} {name}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def wait(self) -> None:
        """Raises Fatal if a task raised it, or TaskFailed if a task with `restart=False` ended. Never returns."""
        await self._failed.wait()
        assert self._fatal is not None
        raise self._fatal

    async def stop(self) -> None:
        """Cancels all tasks and returns when they have ended."""
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        for task, result in zip(tasks, await asyncio.gather(*tasks, return_exceptions=True), strict=True):
            if isinstance(result, Exception):
                log.error("%s failed while it was stopped", task.get_name(), exc_info=result)

    async def __aenter__(self) -> "Supervisor":
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.stop()

    async def _keep(self, name: str, run: Callable[[], Awaitable[None]], restart: bool) -> None:
        pause_s, failures = 0.0, self._env.failures
        while True:
            began_s = self._env.clock.monotonic()
            # A restarted task counts as recovered when it has run for as long as it paused.
            recovery = asyncio.get_running_loop().call_later(pause_s, failures.pop, name, None) if pause_s else None
            try:
                reason = await _end_of(run)
            except asyncio.CancelledError:
                failures.pop(name, None)
                raise
            finally:
                if recovery is not None:
                    recovery.cancel()
            text = f"{name} ended: {'it returned' if reason is None else f'{type(reason).__name__}: {reason}'}"
            failures[name] = text
            if isinstance(reason, Fatal) or not restart:
                log.error("%s", text, exc_info=None if isinstance(reason, Fatal) else reason)
                self._fatal = self._fatal or (reason if isinstance(reason, Fatal) else TaskFailed(text))
                self._failed.set()
                return
            has_recovered = self._env.clock.monotonic() - began_s > pause_s
            pause_s = PAUSE_FIRST_S if has_recovered or not pause_s else backoff_s(pause_s, PAUSE_MAX_S)
            log.error("%s; it is restarted in %g s", text, pause_s, exc_info=reason)
            try:
                await asyncio.sleep(pause_s)
            except asyncio.CancelledError:
                failures.pop(name, None)
                raise


async def run_supervised(env: Env, owner: str, *runs: Callable[[], Awaitable[None]]) -> None:
    """Runs functions until canceled, and restarts each one that ends. Reports use their names. Raises Fatal."""
    async with Supervisor(env, owner) as tasks:
        for run in runs:
            tasks.start(run.__qualname__, run)
        await tasks.wait()


async def run_until_first(*works: Awaitable[object]) -> None:
    """Runs all, and cancels the others when the first one ends. Raises its exception."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _end_of(run: Callable[[], Awaitable[None]]) -> BaseException | None:
    """Returns why `run` ended: its exception, or None if it returned. Raises CancelledError only if this task is
    canceled.
    """
    try:
        await run()
    except asyncio.CancelledError as error:
        task = asyncio.current_task()
        if task is not None and task.cancelling():
            raise
        return error
    except Exception as error:
        return _fatal_in(error) or error
    return None


def _fatal_in(error: Exception) -> Fatal | None:
    """Returns the error if it is a Fatal, or the first Fatal in an exception group, or None."""
    if isinstance(error, Fatal):
        return error
    if isinstance(error, ExceptionGroup):
        return next((found for inner in error.exceptions if (found := _fatal_in(inner)) is not None), None)
    return None
