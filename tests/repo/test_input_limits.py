"""Caches and YAML parsers go through the modules that limit their memory."""

import re
from collections.abc import Mapping
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "k8sfromscratch"
FIXED_ARGUMENTS = {
    "component_base/flag_fields.py: build_validator",
    "api/schema/json_fields.py: find_kept_fields",
    "api/schema/null_fields.py: _list_places",
    "api/encoding/protobuf_encode.py: _create_message_writer",
    "api/encoding/protobuf_messages.py: get_fields",
    "api/schema/decode.py: _load_schema",
    "api/schema/decode.py: find_definition",
    "components/apiserver/verbs/strategies.py: _build_initial_status",
    "components/kubelet/probes/http_get.py: _create_tls_context",
    "provisioning/artifacts/build.py: _build_parts",
    "provisioning/artifacts/build.py: _ensure_environment",
    "provisioning/artifacts/build.py: _ensure_images",
    "component_base/temporary_folder.py: _delete_left_once",
    "provisioning/providers/connector.py: _get_provider",
    "provisioning/providers/vagrant/machines.py: _list_running_machines",
    "provisioning/model/sections/addresses.py: resolve_machine",
    "provisioning/connections/shell.py: _build_adapter",
    "provisioning/connections/shell.py: _read_script",
    "provisioning/operations/units.py: hash_file",
    "provisioning/manifests/objects.py: _render",
    "provisioning/manifests/objects.py: _render_kustomization",
    "provisioning/manifests/waiting.py: index",
    "provisioning/model/composition/terraform.py: _read_output",
}
"""Functions that may use `functools.cache`, because no client chooses their arguments, or unknown ones raise an error."""


@pytest.fixture(scope="module")
def sources() -> Mapping[str, str]:
    paths = PACKAGE.rglob("*.py")
    return {str(path.relative_to(PACKAGE)): path.read_text() for path in paths}


def test_no_cache_is_limited_only_by_its_number_of_entries(sources: Mapping[str, str]) -> None:
    users = {name for name, text in sources.items() if "lru_cache" in text}
    assert users == {"common/bounded_cache.py"}, "use common.bounded_cache"


def test_no_cache_drops_its_oldest_entries_by_number(sources: Mapping[str, str]) -> None:
    pattern = re.compile(r"\.popitem\(last=False\)|del ([\w.]+)\[next\(iter\(\1\)\)\]")
    assert not {name for name, text in sources.items() if pattern.search(text)}, "use common.bounded_cache"


def test_caches_without_a_limit_have_fixed_arguments(sources: Mapping[str, str]) -> None:
    pattern = re.compile(r"@(?:functools\.)?cache\n\s*def (\w+)\((?!\))")
    users = {f"{name}: {function}" for name, text in sources.items() for function in pattern.findall(text)}
    assert users == FIXED_ARGUMENTS, "use common.bounded_cache if a client can influence the arguments"


def test_all_yaml_has_limits_for_aliases(sources: Mapping[str, str]) -> None:
    pattern = re.compile(r"\byaml\.(\w+_)?(load|compose)(_all)?\b|from yaml import")
    users = {name for name, text in sources.items() if pattern.search(text)}
    # These two read only what the roles have written, and the add-ons need the speed of the parser in C.
    assert users == {"api/encoding/yaml_limits.py", "machine_tool/api.py", "machine_tool/cluster_state.py"}
