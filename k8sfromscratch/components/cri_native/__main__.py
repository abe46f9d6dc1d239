"""`python -m k8sfromscratch.components.cri_native`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.cri_native.config import NativeFlags


def run(flags: NativeFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.cri_native import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("cri-native", NativeFlags, run))
