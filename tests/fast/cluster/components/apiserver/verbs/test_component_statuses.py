"""The checks behind `kubectl get componentstatuses`. The recorded answers show the form of the objects."""

import asyncio
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.apiserver.verbs.component_statuses import find_port_problem
from tests.support.fakes.tls_server import tls_server


def test_a_component_is_healthy_while_its_port_answers_with_200(tmp_path: Path) -> None:
    statuses = [500, 200]

    async def answer(request: Request) -> Response:
        assert request.path == "/healthz"
        return Response(statuses.pop(), b"")

    async def main() -> None:
        async with tls_server(answer, tmp_path / "component") as server:
            port = urlsplit(server.url).port or 0
            assert await find_port_problem(port) is None
            assert await find_port_problem(port) == "HTTP probe failed with statuscode: 500"
        assert f"127.0.0.1:{port}/healthz" in (await find_port_problem(port) or "")

    asyncio.run(main())
