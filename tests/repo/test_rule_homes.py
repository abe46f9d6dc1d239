"""Each rule that several components need has one home. Copies drift, and the components then disagree."""

import re
from functools import cache
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "k8sfromscratch"

HOMES = {
    "spec_of, status_of, metadata_of": (r'\.get\("(spec|status|metadata)"(\) or |, )\{\}', "api/objects.py"),
    "labels_of, annotations_of": (
        r'("metadata"\]|\{\}\)|metadata_of\(\w+\))\.get\("(labels|annotations)"\) or \{\}',
        "api/objects.py",
    ),
    "the keys of annotations": (
        r'/(pod-deletion-cost|last-change-trigger-time)"|"ingressclass\.kubernetes\.io/is-default-class"',
        "api/annotations.py",
    ),
    "controller_of": (r'if \w+\.get\("controller"\)([),\n]|:\s+return)', "api/objects.py"),
    "is_sidecar": (r'\.get\("restartPolicy"\) [!=]= "Always"', "api/pods/spec.py"),
    "is_terminal": (r'"Succeeded", "Failed"[)}\]]|"Failed", "Succeeded"[)}\]]', "api/pods/spec.py"),
    "CONTAINER_FIELDS": (r'"initContainers", "containers", "ephemeralContainers"', "api/pods/spec.py"),
    "amounts_of": (r'\.get\("resources"\) or \{\}\)\.get\(part\)', "api/pods/resources.py"),
    "sum_pod": (r'(?s)is_sidecar\(.*"overhead"|"overhead".*is_sidecar\(', "api/pods/resources.py"),
    "format_selector": (r"notin \(\{", "api/selectors/labels.py"),
    "is_empty": (r'not \w+\.get\("matchLabels"\)', "api/selectors/labels.py"),
    "storage_class_of": (r'"volume\.beta\.kubernetes\.io/storage-class"', "api/volume_fields.py"),
    "ephemeral_claim_name": (r"\}-\{volume\['name'\]\}", "api/volume_fields.py"),
    "tolerates": (r'toleration\["effect"\] != ', "core/pods/tolerations.py"),
    "service_name_of": (r'"kubernetes\.io/service-name"', "core/network/service_endpoints.py"),
    "list_endpoints": (r'"addressType"\s*[)\]] [!=]= "FQDN"', "core/network/service_endpoints.py"),
    "is_ready, is_draining": (r'\.get\("ready"\) is |\.get\("serving"', "core/network/service_endpoints.py"),
    "name_family": (r'"IPv6" if ":" in |f"IPv\{get_version', "core/network/families.py"),
    "read_mounts": (r'/mountinfo"|/proc/(self/)?mounts"', "linux/kernel_tables.py"),
}
"""The names to import -> a pattern that each copy of the rule contains, and the only module that may contain it."""


@cache
def read_sources() -> dict[str, str]:
    return {str(path.relative_to(PACKAGE)): path.read_text() for path in PACKAGE.rglob("*.py")}


@pytest.mark.parametrize("names", HOMES)
def test_only_its_home_contains_a_rule(names: str) -> None:
    pattern, home = HOMES[names]
    found = [path for path, source in read_sources().items() if re.search(pattern, source)]
    assert found == [home], f"import {names} from {home}"
