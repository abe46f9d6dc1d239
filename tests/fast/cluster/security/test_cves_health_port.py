"""CVE-2019-11248: the port for health checks, which needs no credentials, also served profiles of the process."""

import asyncio

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry.health import health_handler


def test_cve_2019_11248_profiles_on_the_health_port() -> None:
    async def ask(path: str) -> int:
        response = await health_handler(None, {})(Request("GET", path))
        assert isinstance(response, Response)
        return response.status

    assert asyncio.run(ask("/healthz")) == 200
    for path in ("/debug/pprof/", "/debug/pprof/profile", "/debug/flags/v", "/metrics"):
        assert asyncio.run(ask(path)) == 404, path
