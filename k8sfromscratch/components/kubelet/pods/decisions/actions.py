"""Actions that the kubelet executes for a pod. `plan` decides about them."""

from typing import Literal

from k8sfromscratch.common.records import record


@record
class Notice:
    """An event about the pod or its `container`. The kubelet records it once while successive plans contain it.

    `cause` is the id of a sandbox or a container, so that the next one gets its own event.
    """

    cause: str
    type: Literal["Normal", "Warning"]
    reason: str
    message: str
    container: str = ""


@record
class CreateSandbox:
    attempt: int


@record
class StartContainer:
    """Pulls the image if necessary, creates and starts the container, and runs its postStart hook.

    `attempt` becomes its restart count.
    """

    name: str
    sandbox_id: str
    attempt: int


@record
class StopContainer:
    """Runs the preStop hook and sends SIGTERM, and SIGKILL after `grace_s`.

    The kubelet does not wait for the result. If `restart` is true, the container starts again whatever its exit code is
    (`Container.must_restart`). If `has_hook` is false, the preStop hook does not run.
    """

    id: str
    name: str
    grace_s: float
    message: str
    restart: bool = False
    has_hook: bool = True


@record
class ResizeContainer:
    """Gives a running container the resources of its specification."""

    id: str
    name: str


@record
class StopSandbox:
    id: str


@record
class RemoveContainer:
    id: str
    name: str


@record
class RemoveSandbox:
    """Removes the sandbox and all containers in it."""

    id: str


Action = (
    CreateSandbox | StartContainer | StopContainer | ResizeContainer | StopSandbox | RemoveContainer | RemoveSandbox
)
