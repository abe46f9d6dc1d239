"""Limits the number of long-running requests of each user: watches, exec, attach, port-forward, proxy, logs.

These requests take no seats of `flow_control`, because they run for a long time. Their memory counts in the `budget`,
which all users share.
"""

from k8sfromscratch.component_base.http.budget import OPEN_BYTES, RELAYED_BYTES, SMALL_BYTES
from k8sfromscratch.component_base.http.head import weigh_parts
from k8sfromscratch.component_base.http.messages import Connection, Request, Upgrade
from k8sfromscratch.component_base.http.reader import HEADER_COST_BYTES
from k8sfromscratch.component_base.http.shared import PARSED_FACTOR
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.metrics import Metrics
from k8sfromscratch.components.apiserver.requests.owners import is_part_of_cluster
from k8sfromscratch.components.apiserver.requests.request_metrics import build_kind
from k8sfromscratch.components.apiserver.requests.terminations import Overloaded
from k8sfromscratch.core.identity.access import UserInfo

STREAMS_PER_USER_MAX = 5000
"""The largest number of open watches and streams of a user. An operator in a large cluster needs some hundreds."""

_GROWTH = 1.125
"""The objects can grow while a request waits. It should not have to wait again."""
_STREAMS = frozenset({"exec", "attach", "portforward", "proxy", "log"})
_EXEMPT = "system:masters"


def is_long_running(info: RequestInfo) -> bool:
    return info.verb == "watch" or info.subresource in _STREAMS


def hold_open(request: Request, user: UserInfo, *, is_relayed: bool = False) -> None:
    """Counts a request that stays open or waits. Raises TooManyRequests.

    Of administrators and of the cluster's own identities, only upgrades count: their watches grow with the cluster.
    """
    is_upgrade = "upgrade" in request.headers
    if request.account is not None and (is_upgrade or not (_EXEMPT in user.groups or is_part_of_cluster(user))):
        head_bytes = len(request.raw_path) + sum(len(name) + len(value) for name, value in request.headers.items())
        head_bytes += weigh_parts(request.raw_path.encode()) + HEADER_COST_BYTES * len(request.headers)
        head_bytes += HEADER_COST_BYTES * sum(map(len, request.repeated.values()))
        request.account.hold(max(RELAYED_BYTES if is_upgrade or is_relayed else OPEN_BYTES, PARSED_FACTOR * head_bytes))


async def wait_for_room(request: Request, user: UserInfo, size_bytes: int) -> None:
    """Reserves bytes for the next attempt of a request that has raised NoRoom. Raises TooManyRequests."""
    account = request.account
    assert account is not None
    if len(request.body) <= SMALL_BYTES:
        account.release()
    if not account.held:
        hold_open(request, user)
    await account.reserve(int(size_bytes * _GROWTH))


class Streams:
    """Counts the open watches and streams of each user."""

    def __init__(self, metrics: Metrics) -> None:
        self._metrics = metrics
        self._open: dict[str, int] = {}

    def check(self, request: Request, user: UserInfo, info: RequestInfo) -> None:
        """Raises TooManyRequests if the user has reached a limit. Members of system:masters have one only for upgrades."""
        if self._open.get(user.name, 0) >= STREAMS_PER_USER_MAX and _EXEMPT not in user.groups:
            self._metrics.count_rejected("longRunning")
            raise Overloaded()
        hold_open(request, user, is_relayed=info.subresource in _STREAMS)

    def add(self, user: UserInfo, info: RequestInfo) -> None:
        """Counts a stream that has begun."""
        self._open[user.name] = self._open.get(user.name, 0) + 1
        self._metrics.add_long_running(build_kind(info), 1)

    def remove(self, user: UserInfo, info: RequestInfo) -> None:
        """Counts a stream that has ended."""
        self._metrics.add_long_running(build_kind(info), -1)
        self._open[user.name] -= 1
        if not self._open[user.name]:
            del self._open[user.name]

    def count_upgrade(self, upgrade: Upgrade, user: UserInfo, info: RequestInfo) -> Upgrade:
        """Returns the upgrade of a request, which counts as an open stream while it runs."""

        async def run(connection: Connection) -> None:
            self.add(user, info)
            try:
                await upgrade.run(connection)
            finally:
                self.remove(user, info)

        return Upgrade(run)
