"""What the roles leave to the role `rollout` in this run: restarts, new code, and the health checks after them.

pyinfra can evaluate each operation twice, to predict changes and to make them. Each pass has its own record.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from pyinfra.context import host, state


class Check(NamedTuple):
    """A check of `probe.py`, and the unit whose log explains a failure."""

    unit: str
    words: str
    timeout_s: int


@dataclass
class Pending:
    """The remaining work on one machine."""

    units: dict[str, str] = field(default_factory=dict)
    """Name → text of the units to install and restart. A unit without text is removed."""
    reasons: dict[str, str] = field(default_factory=dict)
    drop_ins: list[str] = field(default_factory=list)
    has_code: bool = False
    """True if new code is prepared beside the running one."""
    needs_drain: bool = False
    unfinished: tuple[str, ...] | None = None
    """Units that an interrupted deployment has restarted, perhaps without success."""
    checks: list[Check] = field(default_factory=list)
    cluster_checks: list[Callable[[], object]] = field(default_factory=list)
    """They run on the control host after all restarts, and raise StepFailed."""
    lasting_steps: list[str] = field(default_factory=list)
    """Completed changes of etcd's members and of nodes, which going back does not undo."""

    @property
    def has_work(self) -> bool:
        return bool(self.units) or self.has_code or self.unfinished is not None


_passes: dict[bool, dict[str, Pending]] = defaultdict(lambda: defaultdict(Pending))


def get_pending(name: str | None = None) -> Pending:
    """Returns the record of the host with this name in pyinfra's inventory, or of the current one."""
    return _passes[state.is_executing][name or host.name]


def is_rolling() -> bool:
    """Returns whether any machine has remaining work."""
    return any(pending.has_work for pending in _passes[state.is_executing].values())


def forget_pending() -> None:
    _passes[state.is_executing].clear()
