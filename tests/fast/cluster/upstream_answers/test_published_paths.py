"""Our apiserver serves the paths that kube-apiserver 1.34.3 publishes.

`paths.json` has the paths of its answer for `/`, without the checks of its post-start hooks, and those with a GET in its
`/openapi/v2`. `openapi.json` has its operations, and the index of its `/openapi/v3`.
"""

import asyncio
import json
import logging
import re

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver import app
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.handler import requests_log
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.faults.virtual import run_virtual
from tests.support.recorded import generated
from tests.support.recorded.openapi import RECORDING, summarize_operations

PATHS = json.loads((generated.RECORDED / "paths.json").read_text())
OMITTED = ["/healthz/log", "/livez/log", "/readyz/log"]
"""These checks test the thread that flushes the log of Go's library klog."""


def request_all(paths: list[str]) -> dict[str, tuple[int, bytes]]:
    answers: dict[str, tuple[int, bytes]] = {}

    async def main(env: Env) -> None:
        storage, tokens = LocalStorage.memory(env), {"t": UserInfo("admin", ("system:masters",))}
        server = embedded(storage, env, signing_key=pki.make_key(), tokens=tokens)
        await server.start()
        for path in paths:
            target = re.sub(r"\{\w+\}", "absent", path.replace("{namespace}", "default"))
            query = {"timeoutSeconds": ["1"], "command": ["a"], "stdout": ["true"]}
            response = await server.handle(Request("GET", target, query, {"authorization": "Bearer t"}, b""))
            assert isinstance(response, Response)
            body = response.body
            answers[path] = response.status, body if isinstance(body, bytes) else b"".join([b async for b in body])
        await server.stop()
        await storage.close()

    run_virtual(main)
    return answers


def test_each_published_path_has_an_answer_or_names_the_missing_object() -> None:
    failed = {
        path: body
        for path, (status, body) in request_all(PATHS).items()
        if status != 200
        and not (status == 404 and b'\\"absent\\" not found' in body)
        and b"Upgrade request required" not in body
    }
    assert sorted(failed) == OMITTED, failed


def test_the_indicators_count_the_health_checks() -> None:
    _, body = request_all(["/readyz", "/readyz/ping", "/metrics/slis"])["/metrics/slis"]
    assert b'kubernetes_healthcheck{name="etcd",type="readyz"} 1\n' in body
    assert b'kubernetes_healthchecks_total{name="ping",status="success",type="readyz"} 2\n' in body


def test_the_openapi_documents_have_upstreams_operations() -> None:
    recorded = json.loads(RECORDING.read_text())
    answers = request_all(["/openapi/v2", "/openapi/v3", *(f"/openapi/v3/{name}" for name in recorded["documents"])])
    assert [path for path, (status, _) in answers.items() if status != 200] == []
    v2, index, *documents = (json.loads(body) for _, body in answers.values())
    assert set(recorded["documents"]) <= set(index["paths"])
    assert sorted(recorded["operations"].items() - summarize_operations(v2).items()) == []
    assert set(recorded["operations"]) <= set(re.findall(r'"operationId": "(\w+)"', json.dumps(documents)))


def test_the_verbosity_switches_the_log_of_requests() -> None:
    for body, level in ((b"4", logging.DEBUG), (b"0", logging.NOTSET)):
        asyncio.run(app.set_verbosity(Request("PUT", "/debug/flags/v", {}, {}, body), UserInfo("admin", ())))
        assert requests_log.level == level
