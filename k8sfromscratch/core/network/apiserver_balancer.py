"""Health of the apiservers behind the balancer: selects a server for each new connection, and the connections to close.

    result of the check       │ new connections              │ existing connections
    ready                     │ to the least used server     │ kept
    not ready (500)           │ to other servers             │ kept: the server closes them itself when it stops
    two checks failed         │ to other servers             │ closed if another server is ready, since they may hang
    connection refused        │ to other servers             │ closed by the server's kernel

If no server is healthy, all are tried. The last checks are some seconds old, and an error response of a server is more
useful for a client than a closed connection. `components.balancer` runs the checks and forwards the connections.

The components of a master use its own apiserver, and those of a worker this balancer on 127.0.0.1:6444. Pods use the
Service `kubernetes`, which removes a lost master's address when its lease ends, after 15 seconds.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

FAILED_CHECKS_MAX = 2
"""Number of failed checks after which a server counts as gone. One check can fail on a busy machine, and closed
connections cannot be restored.
"""


class CheckResult(Enum):
    """Result of one health check."""

    READY = "ready"
    NOT_READY = "not ready"
    NONE = "no answer"


class State(Enum):
    """State of a server according to its checks."""

    UNKNOWN = "unknown"
    READY = "ready"
    NOT_READY = "not ready"
    GONE = "gone"


@dataclass(slots=True)
class Backend:
    """One of the apiservers."""

    address: str
    """host:port"""
    state: State = State.UNKNOWN
    connections: int = 0
    failed_checks: int = 0

    @property
    def is_available(self) -> bool:
        """Returns whether the server can get connections. Before the first check, each server can."""
        return self.state in (State.READY, State.UNKNOWN)


def order_backends(backends: Sequence[Backend], turn: int) -> list[Backend]:
    """Returns the servers in the order in which to try them for a new connection.

    Healthy servers come first, the least used of them before the others. `turn` rotates servers that are equal.
    """
    rotated = [backends[(place + turn) % len(backends)] for place in range(len(backends))]
    return sorted(rotated, key=lambda backend: (not backend.is_available, backend.connections))


def record_check(backend: Backend, answer: CheckResult) -> bool:
    """Updates the server with the result of a check. Returns whether its state has changed."""
    before = backend.state
    if answer is CheckResult.NONE:
        backend.failed_checks += 1
        if backend.failed_checks >= FAILED_CHECKS_MAX:
            backend.state = State.GONE
    else:
        backend.failed_checks = 0
        backend.state = State.READY if answer is CheckResult.READY else State.NOT_READY
    return backend.state is not before


def record_failed_connection(backend: Backend) -> bool:
    """Marks the server as gone after a failed connection. Returns whether its state has changed.

    The next successful check makes it available again.
    """
    before = backend.state
    backend.failed_checks = max(backend.failed_checks, FAILED_CHECKS_MAX)
    backend.state = State.GONE
    return backend.state is not before


def find_lost_backends(backends: Sequence[Backend]) -> list[Backend]:
    """Returns the servers whose connections must be closed.

    Returns none if no other server has answered its last check. Then probably the network of this machine has failed.
    """
    if not any(backend.state is State.READY and not backend.failed_checks for backend in backends):
        return []
    return [backend for backend in backends if backend.state is State.GONE and backend.connections]
