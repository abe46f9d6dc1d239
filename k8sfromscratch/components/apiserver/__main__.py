"""`python -m k8sfromscratch.components.apiserver`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.apiserver.config import ApiServerFlags


def run(flags: ApiServerFlags, env: Env) -> Awaitable[None]:
    if flags.workers > 1:
        return defer_import("k8sfromscratch.components.apiserver.workers")(flags, env)
    return defer_import("k8sfromscratch.components.apiserver.app")(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-apiserver", ApiServerFlags, run))
