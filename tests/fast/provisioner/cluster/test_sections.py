"""The settings with a structure of their own: what the file accepts, and its errors."""

import socket
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.sections.flags import COMPONENTS, merge_flags
from k8sfromscratch.provisioning.model.settings import ClusterSettings, describe_problem

APISERVER = ["--etcd-servers=e", "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"]
CHART = {"chart": "oci://registry.example.org/shop", "release": "shop", "version": "1"}


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ({"etcd_flags": "--snapshots=1"}, "etcd_flags: unknown flag: --snapshots"),
        ({"etcd_flags": "--data-dir /srv"}, "--data-dir cannot be set"),
        ({"kubelet_flags": "--healthz-port=10300"}, "--healthz-port cannot be set"),
        ({"apiserver_flags": "--event-ttl=soon"}, "invalid value for --event-ttl"),
        ({"apiserver_flags": "--profiling=perhaps"}, "neither true nor false"),
        ({"control_plane": "single", "nodes": {"m": {"apiserver_flags": "--workers=2"}}}, "control_plane: separate"),
        ({"kube_proxy_flags": ["--cluster-cidr=10.0.0.0/8"]}, "set pod_cidr instead"),
        ({"scheduler_flags": "--help"}, "--help is no setting"),
        ({"scheduler_flags": "--config='a"}, "No closing quotation"),
        ({"scheduler_flags": ["--config=a\nb"]}, "line break"),
        ({"nodes": {"w": {"kubelet_flags": "--max-pods=0"}}}, "nodes.w.kubelet_flags: invalid value for --max-pods"),
        ({"node_labels": {"a b": "c"}}, "the key of the label 'a b' is invalid"),
        ({"node_labels": {"kubernetes.io/hostname": "c"}}, "the cluster sets it"),
        ({"node_taints": ["gpu=true"]}, "expected key=value:effect"),
        ({"node_taints": [{"key": "gpu"}]}, "key, value and effect"),
        ({"api_address": "https://api.example.org"}, "neither an IP address nor a DNS name"),
        ({"api_names": ["a..b"]}, "api_names.0: 'a..b' is neither"),
        ({"addons": {"dashboard": False}}, "addons.dashboard: Extra inputs"),
        ({"addons": "{dns: "}, "is not valid YAML"),
        ({"http_proxy": "proxy:3128"}, "a proxy is a URL"),
        ({"http_proxy": "http://a:b#c@proxy"}, "%XX"),
        ({"hooks": [{"deploy": __file__}]}, "either `before` or `after`"),
        ({"hooks": [{"after": "kubelet", "deploy": __file__}]}, "hooks.0.after: Input should be 'base'"),
        ({"manifests": ["/no/such.yaml"]}, "manifests.0.path: /no/such.yaml does not exist"),
        ({"manifests": [{}]}, "exactly one of"),
        ({"manifests": [{"path": __file__, "values": {"a": 1}}]}, "only a chart has `values`"),
        ({"manifests": [{"chart": "bitnami/nginx", "release": "a"}]}, "needs `repository`"),
        ({"manifests": [CHART | {"version": ""}]}, "needs `version`"),
        ({"manifests": [CHART, CHART]}, "default/shop is listed twice"),
    ],
)
def test_an_invalid_setting_is_rejected(settings: dict[str, Any], problem: str) -> None:
    with pytest.raises(ValidationError) as raised:
        ClusterSettings.model_validate(settings)
    assert problem in describe_problem(raised.value.errors()[0])


def test_the_data_of_the_roles_are_valid_settings_again(tmp_path: Path) -> None:
    """Variables and `--data` contain text, and the roles check the JSON values again."""
    texts = {
        "nodes": "{w: {labels: {a: b}, taints: [{key: gpu, effect: NoSchedule}], etcd_flags: [--log-level, warn]}}",
        "api_names": "API.example.org., *.example.org, 192.0.2.1",
        "manifests": f"[{tmp_path}, {CHART}]",
        "hooks": f"[{{before: base, deploy: {__file__}}}]",
        "addons": "{dns: false}",
    }
    settings = ClusterSettings.model_validate(texts)
    assert (settings.nodes["w"].taints, settings.nodes["w"].etcd_flags) == (["gpu:NoSchedule"], "--log-level warn")
    assert settings.api_names == ["api.example.org", "*.example.org", "192.0.2.1"]
    assert ClusterSettings.model_validate({name: settings.dump_settings()[name] for name in texts}) == settings


@pytest.mark.parametrize("setting", COMPONENTS)
def test_reserved_flags_exist(setting: str) -> None:
    assert COMPONENTS[setting].reserved.keys() <= COMPONENTS[setting].load().fields.keys()


def test_later_flags_replace_earlier_ones_but_no_admission_plugin() -> None:
    texts = ["--authorization-mode RBAC --event-ttl=1h --enable-admission-plugins=AlwaysPullImages", "--event-ttl=2h"]
    assert merge_flags("apiserver_flags", APISERVER, texts) == [
        "--etcd-servers=e",
        "--authorization-mode=RBAC",
        "--enable-admission-plugins=NodeRestriction,AlwaysPullImages",
        "--event-ttl=2h",
    ]


def test_a_flag_is_checked_together_with_those_of_the_role() -> None:
    text = ClusterSettings(apiserver_flags="--tls-cert-file=/a.crt").apiserver_flags
    assert "--tls-cert-file=/a.crt" in merge_flags("apiserver_flags", [*APISERVER, "--tls-private-key-file=k"], [text])
    with pytest.raises(ValueError, match="must be specified together"):
        merge_flags("apiserver_flags", APISERVER, [text])


@pytest.mark.parametrize(
    ("name", "answers", "expected"),
    [
        ("one.test", ["127.0.1.1", "192.0.2.7"], "192.0.2.7"),
        ("two.test", ["192.0.2.7", "192.0.2.8"], "needs exactly one address"),
        ("none.test", [], "address of m: this host cannot resolve none.test"),
    ],
)
def test_the_address_of_a_machine_can_be_a_name(
    name: str, answers: list[str], expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def resolve(*_arguments: Any) -> list[Any]:
        if not answers:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(0, 0, 0, "", (each, 0)) for each in answers]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    machines = OwnMachines.model_validate({"masters": [{"name": "m", "address": name}]})
    try:
        ((_, data),) = machines.hosts(machines.masters, {})
    except SpecError as error:
        assert expected in str(error)
    else:
        assert (data["node_address"], data["ssh_hostname"], data["api_address"]) == (expected, name, name)


def test_the_plugins_that_a_role_disables_remain_disabled() -> None:
    ours = ["--etcd-servers=https://127.0.0.1:2379", "--disable-admission-plugins=StartOrderGate"]
    merged = merge_flags("apiserver_flags", ours, ["--disable-admission-plugins=LimitRanger"])
    assert "--disable-admission-plugins=StartOrderGate,LimitRanger" in merged
