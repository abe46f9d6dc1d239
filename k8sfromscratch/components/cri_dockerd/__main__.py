"""`python -m k8sfromscratch.components.cri_dockerd`"""

from collections.abc import Awaitable

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.service import run_service
from k8sfromscratch.components.cri_dockerd.config import DockerFlags


def run(flags: DockerFlags, env: Env) -> Awaitable[None]:
    """Imports the component after the flags are parsed, so that `--help` is fast."""
    from k8sfromscratch.components.cri_dockerd import app

    return app.run(flags, env)


if __name__ == "__main__":
    raise SystemExit(run_service("cri-dockerd", DockerFlags, run))
