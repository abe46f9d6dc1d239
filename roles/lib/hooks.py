"""Runs the user's deploy files of the setting `hooks` before and after a role.

    hooked(runtime)()        # instead of runtime()

Their operations become a part of the deployment, so the plan shows them, and a failure ends it.
"""

from collections.abc import Callable

from pyinfra import local
from pyinfra.context import host

from k8sfromscratch.roles.lib.cluster import is_absent
from k8sfromscratch.roles.lib.settings import read_setting


def hooked(role: Callable[[], None]) -> Callable[[], None]:
    """Returns the role with the hooks that have the name of its function."""

    def run() -> None:
        hooks = [] if is_absent(host) else read_setting("hooks")
        for hook in hooks:
            if hook.before == role.__name__:
                local.include(hook.deploy)
        role()
        for hook in hooks:
            if hook.after == role.__name__:
                local.include(hook.deploy)

    return run
