"""`python -m k8sfromscratch.components.apiserver`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import defer_import, run_service
from k8sfromscratch.components.apiserver.config import ApiServerFlags


def run(flags: ApiServerFlags, env: Env) -> Awaitable[None]:
    return defer_import(f"k8sfromscratch.components.apiserver.{'workers' if flags.workers > 1 else 'app'}")(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kube-apiserver", ApiServerFlags, run))
