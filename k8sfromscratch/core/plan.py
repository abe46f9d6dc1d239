"""Reconcile plans: the steps that a controller wants to execute, in order.

A controller's `plan` function receives a snapshot of the cluster and the time, and returns a `Plan`. The runner
(`components.controller_manager.runner`) executes it. If a step fails, the runner later calls `plan` again with a new
snapshot. A plan never waits for its own effects: a step that depends on a write belongs to the next plan, which sees
the write in the cache.

    Plan ── steps, executed in order until one fails
     ├── Create Update Patch Delete DeleteCollection    one request each
     ├── Confirm                                        a live read that must find the object, not being deleted
     ├── Emit                                           an event
     └── Together                                       independent steps, executed in parallel or with a slow start
    Plan.conclude ── builds the last steps from the failures, such as a status that reports them
    Plan.requeue_after_s ── when to plan again if nothing has changed
"""

from collections.abc import Callable
from typing import Literal, TypeAlias

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record

CREATED_NAME = "{name}"
ERROR_TEXT = "{error}"


@record
class Emit:
    """Emits an event for the object `about`.

    As the `done` or `failed` event of a step, its message may contain `{name}`, the name of the written object, and
    `{error}`.
    """

    about: Object
    type: Literal["Normal", "Warning"]
    reason: str
    message: str

    def filled(self, *, name: str = "", error: str = "") -> "Emit":
        return Emit(
            self.about, self.type, self.reason, self.message.replace(CREATED_NAME, name).replace(ERROR_TEXT, error)
        )


@record
class Create:
    resource: Resource
    source: Object | Callable[[], Object]
    """The object, or a function that builds it just before the request.

    A plan that makes many copies of a template passes functions: 500 copies of a large template need gigabytes, and a
    quota may reject the first one.
    """
    done: Emit | None = None
    failed: Emit | None = None
    ignore: frozenset[str] = frozenset()
    """Status reasons, such as `AlreadyExists`, that count as success."""

    @property
    def object(self) -> Object:
        """The object to create. If `source` is a function, each access builds a new one."""
        return self.source() if callable(self.source) else self.source


@record
class Update:
    """Replaces the object. If it has a resourceVersion, the update fails if the object has changed since then."""

    resource: Resource
    object: Object
    subresource: str | None = None
    done: Emit | None = None
    failed: Emit | None = None
    ignore: frozenset[str] = frozenset()
    then: "Callable[[Object], Update] | None" = None
    """Builds the next update from the stored object. For changes that need two requests, such as a status and then a
    finalizer, between which no other client may change the object.
    """


@record
class Patch:
    """Patches the object.

    The patch should contain `metadata.uid`, so that it cannot change a new object of the same name.
    """

    resource: Resource
    namespace: str | None
    name: str
    patch: Object
    subresource: str | None = None
    patch_type: Literal["merge", "strategic"] = "merge"
    done: Emit | None = None
    failed: Emit | None = None
    ignore: frozenset[str] = frozenset()


@record
class Delete:
    """Deletes the object if its uid and resource version match. A missing object counts as success."""

    resource: Resource
    namespace: str | None
    name: str
    uid: str | None = None
    resource_version: str | None = None
    grace_period_s: int | None = None
    propagation_policy: Literal["Background", "Foreground", "Orphan"] | None = None
    done: Emit | None = None
    failed: Emit | None = None
    ignore: frozenset[str] = frozenset({"NotFound"})


@record
class DeleteCollection:
    resource: Resource
    namespace: str
    done: Emit | None = None
    failed: Emit | None = None
    ignore: frozenset[str] = frozenset({"NotFound"})


@record
class Confirm:
    """Ends the plan unless a live read finds the object with this uid, not being deleted.

    Used before an adoption, because the cache may still contain a deleted owner.
    """

    resource: Resource
    namespace: str | None
    name: str
    uid: str


@record
class Together:
    """Executes independent steps in parallel. A failure does not stop the others.

    With `slow_start`, the steps run in batches of 1, 2, 4, …, and the first batch with a failure is the last. If a
    quota or an admission rule rejects one pod, it rejects the other 499 too, and this avoids the useless requests.
    """

    steps: tuple["Write", ...]
    slow_start: bool = False


Write: TypeAlias = Create | Update | Patch | Delete | DeleteCollection
Step: TypeAlias = Write | Confirm | Emit | Together


@record
class Plan:
    steps: tuple[Step, ...] = ()
    conclude: Callable[[tuple[str, ...]], tuple[Step, ...]] | None = None
    """Receives the error messages of the failed `steps` and returns the last steps, which are executed in any case."""
    requeue_after_s: float | None = None
    """Should be positive. For other values, the runner chooses a delay that grows with each such plan."""
    is_routine: bool = False
    """The next plan is a periodic check that changes nothing if all is well."""


NOTHING = Plan()


def earliest(*delays_s: float | None) -> float | None:
    """Returns the smallest delay that is not None, or None."""
    delays = [delay for delay in delays_s if delay is not None]
    return min(delays) if delays else None
