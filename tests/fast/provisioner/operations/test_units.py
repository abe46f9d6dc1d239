"""The command line and the order in the systemd unit of a component, and its kubeconfig."""

import pytest

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.provisioning.files import quote_for_systemd, render
from tests.support.deploys.units import render_unit


def test_percent_signs_are_not_specifiers_of_systemd() -> None:
    flag = "--eviction-hard=nodefs.available<10%,memory.available<100Mi"
    unit = render_unit("kubelet", [flag])
    assert f"\n    {flag.replace('%', '%%')}\n" in unit


@pytest.mark.parametrize("unit", ["etcd", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"])
def test_no_component_can_starve_another(unit: str) -> None:
    assert [line for line in render_unit(unit, []).splitlines() if "CPUWeight" in line] == ["CPUWeight=1000"]


@pytest.mark.parametrize("runtime", ["containerd", "docker"])
def test_containers_inherit_a_finite_limit_for_open_files(runtime: str) -> None:
    values = dict.fromkeys(("inputs", "proxy", "start_s", "launcher", "program", "config", "path", "ca_file"), "")
    assert "\nLimitNOFILE=1048576\n" in render(f"systemd/{runtime}.service.j2", **values)


@pytest.mark.parametrize(
    ("word", "text"),
    [
        ("--a=b c", '"--a=b c"'),
        ("--a=$HOME/%h", "--a=$$HOME/%%h"),
        ("--a=it's", '"--a=it\'s"'),
        ('--a="b"\\', r'"--a=\"b\"\\"'),
    ],
)
def test_systemd_does_not_interpret_the_characters_of_a_flag(word: str, text: str) -> None:
    assert quote_for_systemd(word) == text


@pytest.mark.parametrize("name", ["kfs", "2024", "1e3", "no", "y", "null"])
def test_a_kubeconfig_keeps_the_name_of_the_cluster_as_a_text(name: str) -> None:
    text = render("kubeconfig.j2", clusters={name: "https://a"}, ca="ca", user="admin", certificate="crt", key="key")
    config = yaml_body.parse(text.encode())[0]
    assert config["clusters"][0]["name"] == config["contexts"][0]["context"]["cluster"] == name
    assert ('"' in text) == (name != "kfs"), "a changed file would restart the components of existing clusters"
