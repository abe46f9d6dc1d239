"""The decorator `role`: pyinfra's `deploy`, with the preparation that each of our roles needs.

    @role("Node", data_defaults=select_defaults("pod_cidr", "kubelet_flags"))
    def node() -> None: ...

The first role of a run completes the inventory's data (`roles.lib.host_data`). That must happen before pyinfra enters
the deploy, because pyinfra then decides whether its operations use sudo. The last lines of the run are the plan, or the
path of the kubeconfig.
"""

from collections.abc import Callable
from functools import cache, wraps
from pathlib import Path
from typing import Any, ParamSpec

from pyinfra import logger
from pyinfra.api import BaseStateCallback, Host, State, deploy
from pyinfra.context import host, state

from k8sfromscratch.provisioning.plan import describe_readiness
from k8sfromscratch.roles.lib.cluster import is_absent
from k8sfromscratch.roles.lib.host_data import complete_host_data, select_defaults
from k8sfromscratch.roles.lib.plan import collect_notices, is_dry_run, report_plan

__all__ = ["name_kubeconfig_at_end", "role", "select_defaults"]

P = ParamSpec("P")


def role(name: str, data_defaults: dict[str, Any] | None = None) -> Callable[[Callable[P, None]], Callable[P, None]]:
    """Turns a function into a deploy that works with every inventory that has the groups `masters` and `workers`.

    `data_defaults` are the data that the role reads, with their defaults. In a dry run, the role skips machines that do
    not run yet.
    """

    def decorate(function: Callable[P, None]) -> Callable[P, None]:
        deployed: Any = deploy(name, data_defaults=data_defaults)(function)

        @wraps(deployed)
        def run(*arguments: P.args, **keywords: P.kwargs) -> None:
            ending = _get_ending()
            try:
                complete_host_data()
                # A user's own deploy around this one may have begun before the data were complete.
                elevation = {"_sudo": True} if host.data.get("_sudo") else {}
                if not is_absent(host):
                    deployed(*arguments, **{**elevation, **keywords})
            except Exception:
                ending.has_failed = True
                raise

        return run

    return decorate


def name_kubeconfig_at_end() -> None:
    """Lets the last lines of a successful run name the administrator's kubeconfig."""
    _get_ending().kubeconfig = Path(host.data.admin_kubeconfig)


class _Ending(BaseStateCallback):
    """Writes the last lines when the last host disconnects. pyinfra has no later event."""

    def __init__(self) -> None:
        self.has_failed = False
        self.kubeconfig: Path | None = None
        self._disconnected: set[Host] = set()

    def host_disconnect(self, state: State, host: Host) -> None:  # type: ignore[override]
        self._disconnected.add(host)
        if self.has_failed or host not in state.activated_hosts or not state.activated_hosts <= self._disconnected:
            return
        if is_dry_run() or host.data.get("plan_file"):
            report_plan()
        if not is_dry_run() and self.kubeconfig and self.kubeconfig.exists() and _has_succeeded(state):
            logger.info(
                f"--> The cluster {describe_readiness(host.data.get('cni'))}. Use it with: kubectl --kubeconfig {self.kubeconfig} get nodes"
            )


def _has_succeeded(state: State) -> bool:
    return not state.failed_hosts and all(
        state.get_results_for_host(each).ops >= state.get_meta_for_host(each).ops for each in state.activated_hosts
    )


@cache
def _get_ending() -> _Ending:
    if is_dry_run():
        state.check_for_changes = True  # `--yes` turns it off
        logger.addFilter(collect_notices)
    ending = _Ending()
    state.add_callback_handler(ending)  # type: ignore[no-untyped-call]
    return ending
