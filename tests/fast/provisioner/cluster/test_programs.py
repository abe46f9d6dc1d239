"""The setting `programs`. `tests/search/provisioner/clusters/upstream` runs the command lines with upstream's programs."""

import sys
from pathlib import Path

import pytest
from pydantic import ValidationError

from k8sfromscratch.provisioning.model.sections.programs import Program, build_kubelet_configuration, translate_flags
from k8sfromscratch.provisioning.model.settings import ClusterSettings

PROGRAM = Program(path=sys.executable)
KUBELET = [
    *(f"--{name}=x" for name in ("kubeconfig", "hostname-override", "tls-cert-file", "tls-private-key-file")),
    *("--client-ca-file=x", "--node-ip=192.0.2.1", "--shutdown-grace-period=30.0", "--enable-system-log-query=true"),
]


def test_a_program_is_a_path_or_has_flags() -> None:
    programs = {"kubelet": sys.executable, "kube-proxy": {"path": sys.executable, "flags": ["--v", "2"]}}
    settings = ClusterSettings.model_validate({"programs": programs})
    assert [program.flags for program in settings.programs.values()] == ["", "--v 2"]
    assert ClusterSettings.model_validate({"programs": settings.dump_settings()["programs"]}) == settings


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"programs": {"etcd": sys.executable}}, "set `external_etcd`"),
        ({"programs": {"scheduler": sys.executable}}, "scheduler is no component: use kube-apiserver, "),
        ({"programs": {"kubelet": "/no/such/kubelet"}}, "does not exist"),
        ({"programs": {"kubelet": str(Path(__file__).parent)}}, "is not an executable file"),
        ({"programs": {"kubelet": {"path": sys.executable, "flags": "'--v=2"}}}, "No closing quotation"),
        ({"programs": {"kubelet": {"path": sys.executable, "flags": ["--v=2\n"]}}}, "line break"),
    ],
)
def test_invalid_programs_are_rejected(fields: dict[str, object], message: str) -> None:
    with pytest.raises(ValidationError, match=message):
        ClusterSettings.model_validate(fields)


def test_durations_get_a_unit_and_the_programs_own_flags_come_last() -> None:
    argv = ["--kubeconfig=k", "--leader-elect-lease-duration=100.0", "--leader-elect-retry-period=2.5"]
    words = translate_flags("kube-scheduler", argv, Program(path=sys.executable, flags="--v 2"))
    assert words[1:3] == ["--leader-elect-lease-duration=100s", "--leader-elect-retry-period=2.5s"]
    assert words[-2:] == ["--v", "2"]


def test_upstreams_kubelet_is_as_closed_as_ours() -> None:
    words = set(translate_flags("kubelet", KUBELET, PROGRAM))
    assert {"--anonymous-auth=false", "--authorization-mode=Webhook", "--read-only-port=0"} <= words


def test_values_without_a_flag_are_in_the_kubelets_configuration() -> None:
    assert not [word for word in translate_flags("kubelet", KUBELET, PROGRAM) if "shutdown" in word or "query" in word]
    configuration = build_kubelet_configuration(KUBELET)
    assert (configuration["shutdownGracePeriod"], configuration["enableSystemLogQuery"]) == ("30.000000s", True)
