"""Tests that docs/reference/limits.md states the values of the constants that enforce its limits."""

import re
from importlib import import_module

import pytest

from tests.support.tracked_files import ROOT

PAGE = ROOT / "docs" / "reference" / "limits.md"
ROW = re.compile(r"^\| (?!what )([^|]+) \| ([^|]+) \|", re.MULTILINE)
FIGURE = re.compile(r"(\d[\d,]*)(?: (KiB|MiB|minutes))?")
FACTORS = {"": 1, "KiB": 1024, "MiB": 1024**2, "minutes": 60}
CONSTANTS = {
    "URL and headers": "component_base.http.reader.HEAD_MAX_BYTES",
    "nesting of a body in JSON": "api.encoding.json_body.DEPTH_MAX",
    "nesting of a body in protobuf": "api.encoding.protobuf_body.DEPTH_MAX",
    "nesting of the schema": "api.custom_resources.rules.DEPTH_MAX",
    "values that the aliases": "api.encoding.yaml_limits.ALIASED_BYTES_MAX",
    "work for items": "core.patch.strategic._REPEATS_MAX",
    "attempts of a patch": "components.apiserver.store.objects._ATTEMPTS_MAX",
    "objects in one page": "components.apiserver.verbs.reads._LIMIT_MAX",
    "open watches": "components.apiserver.requests.inflight.STREAMS_PER_USER_MAX",
    "nesting of an expression": "core.cel.parser.DEPTH_MAX",
    "regular expression": "core.cel.library.regexes._PATTERN_LENGTH_MAX",
    "result of `replace`": "core.cel.library.strings._RESULT_LENGTH_MAX",
    "levels that `flatten`": "core.cel.library.collections._FLATTEN_DEPTH_MAX",
    "precision": "core.cel.library.formatting._PRECISION_MAX",
    "argument of `semver`": "core.cel.library.kubernetes._SEMVER_LENGTH_MAX",
    "argument of `duration`": "core.cel.values._DURATION_LENGTH_MAX",
    "response of a webhook": "components.apiserver.admission.webhook_client.RESPONSE_BYTES_MAX",
    "concurrent calls": "components.apiserver.admission.webhook_client._CONNECTIONS_PER_HOST_MAX",
    "discovery document of": "components.apiserver.aggregation.controller.DOCUMENT_BYTES_MAX",
    "`timeout` of a KMS": "components.apiserver.encryption.decisions.configuration.KMS_TIMEOUT_S_MAX",
    "ConfigMaps and Secrets": "components.kubelet.sources.objects.FETCH_BYTES_MAX",
    "file of a `fileKeyRef`": "components.kubelet.pods.env_files.ENV_FILE_BYTES_MAX",
    "text that `$(NAME)`": "core.containers.environment.EXPANDED_MAX",
    "`/etc/hosts`": "components.kubelet.volumes.writable_files.HOSTS_BYTES_MAX",
    "headers of the response to an HTTP probe": "components.kubelet.probes.http_response.LINES_BYTES_MAX",
    "headers of a stream": "core.protocols.streams.spdy.HEADERS_BYTES_MAX",
    "time for which a client": "component_base.http.shared.STALL_MAX_S",
    "devices that the scheduler": "components.scheduler.decisions.dra.allocator.STEPS_MAX",
    "missing resources": "components.scheduler.decisions.filters.NAMED_RESOURCES_MAX",
    "records of a DNS answer": "components.dns.decisions.cache.RECORDS_MAX",
    "allowed networks": "components.ingress.decisions.ingresses.routes.RANGE_USES_MAX",
    "annotations of an Ingress": "components.ingress.decisions.ingresses.routes.TEXT_USES_BYTES_MAX",
    "mirrors": "components.ingress.decisions.gateways.filters.MIRRORS_MAX",
    "routes of a Gateway": "components.ingress.decisions.gateways.budget.NAMESPACE_BYTES_MAX",
    "connections of a worker": "components.balancer.app.CONNECTIONS_MAX",
    "watches on one stream": "components.etcd.watch.WATCHES_MAX",
    "keep-alives": "components.etcd.leasing.WAITING_MAX",
    "logins": "components.etcd.auth.HASHING_MAX",
    "data of one stream": "components.etcd.connection.STREAM_PENDING_MAX_BYTES",
    "data that all clients": "components.etcd.budget.HELD_MAX_BYTES",
    "headers of a request with HTTP/1": "components.etcd.connection.HEAD_MAX_BYTES",
}
"""By the first words of a row. Some rows have no entry, such as those with the limits of aiohttp."""


@pytest.mark.parametrize("words", CONSTANTS)
def test_a_row_states_the_value_of_its_constant(words: str) -> None:
    (limit,) = (limit for subject, limit in ROW.findall(PAGE.read_text()) if subject.startswith(words))
    number, unit = FIGURE.findall(limit)[0]
    module, _, name = CONSTANTS[words].rpartition(".")
    assert int(number.replace(",", "")) * FACTORS[unit] == getattr(import_module(f"k8sfromscratch.{module}"), name)
