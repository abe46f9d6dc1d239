"""`python -m k8sfromscratch.components.kubelet`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.kubelet.configuration_file import KubeletCommandLine


def run(flags: KubeletFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.kubelet import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("kubelet", KubeletCommandLine, run))
