"""Resources, quality of service, security settings and probes: inputs and expected results."""

import pytest

from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.pods.spec import port_number
from k8sfromscratch.components.kubelet.probes.decisions.probes import HealthTally, UnsupportedProbe
from k8sfromscratch.core.containers.container_config import (
    ImageUser,
    NodeFacts,
    build_container_config,
    build_sandbox_config,
    place_resources,
)
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.names import ClusterDns
from k8sfromscratch.core.containers.resources import container_resources, pod_limits
from k8sfromscratch.core.containers.runtime_config import (
    AppArmorProfile,
    Dns,
    Namespaces,
    Placement,
    PortMapping,
    SeccompProfile,
)
from k8sfromscratch.core.containers.runtime_state import Health
from tests.support.fakes.pod_machine import make_pod

GI = 1 << 30
NODE = NodeFacts("n1", ClusterDns(("10.96.0.10",), "cluster.local", Dns()))


def _resources(limits=None, requests=None) -> dict:
    return {"name": "app", "resources": {"limits": limits or {}, "requests": requests or {}}}


@pytest.mark.parametrize(
    ("container", "qos", "shares", "quota", "memory", "oom"),
    [
        (_resources(), "BestEffort", 2, 0, 0, 1000),
        (
            _resources({"cpu": "1", "memory": "1Gi"}, {"cpu": "1", "memory": "1Gi"}),
            "Guaranteed",
            1024,
            100_000,
            GI,
            -997,
        ),
        (_resources({"cpu": "500m", "memory": "1Gi"}), "Guaranteed", 512, 50_000, GI, -997),
        (_resources(requests={"cpu": "100m", "memory": "2Gi"}), "Burstable", 102, 0, 0, 750),
        (_resources({"cpu": "1m"}), "Burstable", 2, 1000, 0, 999),
        (_resources(requests={"memory": "8Gi"}), "Burstable", 2, 0, 0, 3),
    ],
)
def test_resources(container, qos, shares, quota, memory, oom):
    pod = make_pod(container)
    found = container_resources(pod, pod["spec"]["containers"][0], 8 * GI)
    assert compute_qos_class(pod) == qos
    assert (found.cpu_shares, found.cpu_quota_us, found.memory_limit_bytes, found.oom_score_adj) == (
        shares,
        quota,
        memory,
        oom,
    )


def test_exclusive_processors_need_no_limit_of_time():
    pod = make_pod(_resources({"cpu": "2", "memory": "1Gi"}))
    resources = container_resources(pod, pod["spec"]["containers"][0], 8 * GI)
    placed = place_resources(resources, Placement("1-2", "0", has_exclusive_cpus=True))
    assert (placed.cpuset_cpus, placed.cpuset_mems, placed.cpu_quota_us, placed.cpu_shares) == ("1-2", "0", 0, 2048)
    assert place_resources(resources, Placement("0,3")).cpu_quota_us == 200_000


def test_the_containers_app_armor_profile_has_priority():
    strict = {"securityContext": {"appArmorProfile": {"type": "Localhost", "localhostProfile": "strict"}}}
    of_pod = {"securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}}}
    assert _config(strict, **of_pod).security.app_armor == AppArmorProfile("Localhost", "strict")
    assert _config({}, **of_pod).security.app_armor == AppArmorProfile("RuntimeDefault")
    assert _config({}).security.app_armor is None


def test_the_runtimes_overhead_is_added_to_the_limits_of_the_pod():
    overhead = {"cpu": "250m", "memory": "120Mi"}
    limited = make_pod(resources={"limits": {"cpu": "1", "memory": "1Gi"}}, overhead=overhead)
    found = pod_limits(limited)
    assert (found.cpu_quota_us, found.memory_limit_bytes) == (125_000, GI + (120 << 20))
    unlimited = pod_limits(make_pod(overhead=overhead))
    assert (unlimited.cpu_quota_us, unlimited.memory_limit_bytes, unlimited.cpu_shares) == (0, 0, 256)


@pytest.mark.parametrize(
    ("name", "priority", "score"),
    [("system-node-critical", 2_000_001_000, -997), ("system-cluster-critical", 2_000_000_000, 1000)],
)
def test_only_the_class_for_nodes_lowers_the_oom_score(name, priority, score):
    pod = make_pod(_resources(), priorityClassName=name, priority=priority)
    assert container_resources(pod, pod["spec"]["containers"][0], 8 * GI).oom_score_adj == score


def _config(container: dict, image_user=ImageUser(), **spec):
    pod = make_pod({"name": "app", **container}, **spec)
    return build_container_config(
        pod,
        pod["spec"]["containers"][0],
        2,
        image_ref="sha256:1",
        image_user=image_user,
        env={"A": "1"},
        mounts=[],
        node=NODE,
    )


def test_configuration_of_a_container():
    config = _config({"command": ["sh", "$(A)"], "args": ["$(B)"], "tty": True, "stdin": True})
    assert (config.command, config.args, config.tty, config.stdin, config.log_path) == (
        ("sh", "1"),
        ("$(B)",),
        True,
        True,
        "app/2.log",
    )


def test_the_containers_security_context_has_priority():
    config = _config(
        {
            "securityContext": {
                "runAsUser": 5,
                "capabilities": {"add": ["NET_ADMIN"], "drop": ["ALL"]},
                "readOnlyRootFilesystem": True,
                "allowPrivilegeEscalation": False,
                "seccompProfile": {"type": "Localhost", "localhostProfile": "p.json"},
            }
        },
        securityContext={
            "runAsUser": 1,
            "runAsGroup": 2,
            "fsGroup": 3,
            "supplementalGroups": [4],
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    ).security
    assert (config.run_as_user, config.run_as_group, config.supplemental_groups) == (5, 2, (4, 3))
    assert (config.add_capabilities, config.drop_capabilities) == (("NET_ADMIN",), ("ALL",))
    assert (config.readonly_rootfs, config.no_new_privileges, config.privileged) == (True, True, False)
    assert config.seccomp == SeccompProfile("Localhost", "/var/lib/kubelet/seccomp/p.json")


@pytest.mark.parametrize(
    ("security", "image_user", "problem"),
    [
        ({"runAsUser": 0}, ImageUser(), "runAsUser breaks non-root policy"),
        ({}, ImageUser(0), "image will run as root"),
        ({}, ImageUser(), "image will run as root"),
        ({}, ImageUser(None, "daemon"), "non-numeric user"),
        ({"runAsUser": 7}, ImageUser(0), None),
        ({}, ImageUser(7), None),
    ],
)
def test_run_as_non_root(security, image_user, problem):
    container = {"securityContext": {"runAsNonRoot": True, **security}}
    if problem is None:
        _config(container, image_user)
    else:
        with pytest.raises(ConfigError, match=problem):
            _config(container, image_user)


def test_configuration_of_a_sandbox():
    pod = make_pod(
        {
            "name": "app",
            "ports": [{"containerPort": 80, "hostPort": 8080}, {"containerPort": 81}],
            "securityContext": {"privileged": True},
        },
        hostPID=True,
        shareProcessNamespace=True,
        securityContext={"sysctls": [{"name": "net.core.somaxconn", "value": "1"}]},
    )
    config = build_sandbox_config(pod, 3, NODE)
    assert (config.attempt, config.hostname, config.log_directory) == (3, "web", "/var/log/pods/default_web_u1")
    assert config.port_mappings == (PortMapping(80, 8080),)
    assert config.namespaces == Namespaces(host_pid=True, shared_pid=True)
    assert (config.security.privileged, config.sysctls) == (True, {"net.core.somaxconn": "1"})
    assert config.dns == Dns(
        ("10.96.0.10",), ("default.svc.cluster.local", "svc.cluster.local", "cluster.local"), ("ndots:5",)
    )


def _probed(**probes) -> HealthTally:
    return HealthTally.of(
        {"name": "app", **{f"{kind}Probe": {"tcpSocket": {"port": 1}, **body} for kind, body in probes.items()}}
    )


def test_readiness_uses_both_thresholds():
    tally = _probed(readiness={"successThreshold": 2, "failureThreshold": 2})
    seen = []
    for success in (True, True, False, True, False, False):
        tally.note("readiness", success, "")
        seen.append(tally.health().ready)
    assert seen == [False, True, True, True, True, False]


def test_liveness_fails_after_its_threshold():
    tally = _probed(liveness={"failureThreshold": 2, "terminationGracePeriodSeconds": 4})
    tally.note("liveness", False, "refused")
    assert tally.health() == Health()
    tally.note("liveness", False, "refused")
    assert tally.health() == Health(True, True, "Container app failed liveness probe", 4)


def test_other_probes_wait_for_the_startup_probe():
    tally = _probed(startup={}, liveness={}, readiness={})
    assert (tally.asks("startup"), tally.asks("liveness"), tally.asks("readiness")) == (True, False, False)
    assert tally.health() == Health(False, False)
    tally.note("startup", True, "")
    assert (tally.asks("startup"), tally.asks("liveness"), tally.health().started) == (False, True, True)


def test_a_restarted_kubelet_uses_the_health_from_the_api():
    container = {"name": "app", "readinessProbe": {"exec": {}}, "startupProbe": {"exec": {}}}
    assert HealthTally.of(container, Health(True, True)).health() == Health(True, True)


def test_probes_with_an_unknown_handler_are_rejected():
    with pytest.raises(UnsupportedProbe, match="liveness probe of container app has no handler that is supported"):
        HealthTally.of({"name": "app", "livenessProbe": {"smoke": {}}})


def test_ports_by_name():
    container = {"name": "app", "ports": [{"name": "http", "containerPort": 8080}]}
    assert (port_number(container, "http"), port_number(container, 1), port_number(container, "9")) == (8080, 1, 9)
    with pytest.raises(ValueError, match="no port named 'x'"):
        port_number(container, "x")


@pytest.mark.parametrize(
    ("image_user", "user"), [(ImageUser(), (0, "")), (ImageUser(7), (7, "")), (ImageUser(None, "www"), (None, "www"))]
)
def test_a_group_without_a_user_gets_the_user_of_the_image(image_user, user):
    security = _config({"securityContext": {"runAsGroup": 5}}, image_user).security
    assert (security.run_as_user, security.run_as_username, security.run_as_group) == (*user, 5)


def test_containers_inherit_the_limits_of_their_pod_and_share_its_request():
    pod = make_pod("a", "b", resources={"requests": {"memory": "2Gi"}, "limits": {"cpu": "2", "memory": "3Gi"}})
    found = container_resources(pod, pod["spec"]["containers"][0], 8 * GI)
    assert (found.cpu_quota_us, found.memory_limit_bytes, found.oom_score_adj) == (200_000, 3 * GI, 875)
