"""Each way to a setting has the same checks."""

from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.components.backup.archive import create_identity
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.providers.loader import apply_host_data, load_file, load_spec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec

VARIANTS = [
    {},
    {"ip_families": "ipv6"},
    {"ip_families": "ipv6,ipv4", "pod_cidr": "10.200.0.0/16", "service_cidr_ipv6": "fd00:1::/112"},
    {"addons": "{ingress: false}", "node_taints": ["a=b:NoSchedule"], "api_virtual_address": "10.72.1.9"},
    {"kubelet_flags": "--max-pods=9", "nodes": {"master-1": {"labels": {"a": "b"}}}, "no_proxy": "a,b"},
    {"manifests": [{"path": __file__}], "hooks": [{"after": "base", "deploy": __file__}]},
    {"manifests": [{"chart": "web", "repository": "https://charts.example", "version": "1.0.0", "release": "web"}]},
    {"backups": {"recipients": [create_identity()[1]]}},
]


@pytest.mark.parametrize("values", VARIANTS, ids=",".join)
def test_checked_settings_pass_again_unchanged(values: dict[str, Any]) -> None:
    spec = ClusterSpec.model_validate(values)
    data = spec.build_host_data("a", "192.0.2.1", Path("/a"))
    assert load_settings(data).build_host_data("a", "192.0.2.1", Path("/a")) == data
    recorded = ClusterSpec.model_validate(spec.model_dump(mode="json", exclude_unset=True))
    assert recorded.model_dump() == spec.model_dump()


def test_a_wrong_value_has_the_same_error_from_each_source(tmp_path: Path) -> None:
    file, error = tmp_path / "lab.yaml", r"monitoring: Input should be a valid boolean.* \(got 'maybe'"
    file.write_text("monitoring: maybe")
    for load in (
        lambda: load_spec(file, {}),
        lambda: load_spec(environ={"LAB_MONITORING": "maybe"}),
        lambda: parse_spec(apply_host_data(load_file(), {"monitoring": "maybe"})),
        lambda: load_settings({"monitoring": "maybe"}),
    ):
        with pytest.raises((SpecError, ValueError), match=error):
            load()


def test_data_cannot_change_the_machines_of_a_lab(tmp_path: Path) -> None:
    with pytest.raises(SpecError, match="set LAB_WORKERS instead"):
        apply_host_data(load_file(), {"workers": 3})


@pytest.mark.parametrize("name", ["bakend", "runtmie", "Monitoring", "pod-cidr", "backup"])
def test_a_name_that_resembles_a_setting_must_be_declared(name: str) -> None:
    with pytest.raises(ValueError, match=f"{name} has no effect: do you mean"):
        load_settings({name: "a"})
    assert load_settings({name: "a", "own_data": [name], "registry_url": "a", "ssh_user": "a"}) == ClusterSettings()


def test_own_data_must_list_names() -> None:
    with pytest.raises(ValueError, match=r"own_data: a list of names is needed \(got 5\)"):
        load_settings({"own_data": 5})
