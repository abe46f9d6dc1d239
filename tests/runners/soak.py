"""The parts of `make soak`, a search for faults. Each night runs the next part, with `tests.runners.long_run`.

The groups `other-…` run the files below tests/search that no other group names, so a new file needs no entry here.
"""

import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, date, datetime

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.lab_steps import (
    KILLED,
    build_lab_variables,
    build_vm_variables,
    run_in_lab,
    run_lab_tests,
    run_module,
    run_pytest,
    run_vm_lab_tests,
)
from tests.runners.long_run import Parts, Search, list_groups
from tests.runners.nightly import ENGINES, NFS, SLOW_FILES
from tests.runners.steps import PYTHON, Group, Step
from tests.support.docker_host import DockerHost

_CLUSTER = "tests/search/cluster"
_PROVISIONER = "tests/search/provisioner"
_MANY_CASES = {"KFS_FUZZ": "all"}


def plan(driver: str) -> Parts:
    """Returns the groups of each part. A part takes about two hours."""
    parts = {
        "labs": (_plan_three_masters(), _plan_lab("compact", 72, LAB_CONTROL_PLANE="compact"), _plan_lab_in_docker()),
        "models": _plan_models(),
        "upgrades": (
            _plan_clusters("life", 20, "test_life.py", "test_releases.py"),
            _plan_clusters("rollouts", 37, "test_upgrade.py"),
            _plan_clusters("keys", 19, "test_keys.py"),
            _plan_clusters("plans", 35, "test_plan.py", "test_members.py"),
        ),
        "generated": _plan_generated_input(),
        "runtimes": _plan_runtimes(),
        "upstream": _plan_comparisons(),
        "damage": (
            _plan_clusters("repairs", 28, "damaged/test_repairs.py", "damaged/test_interrupted.py"),
            _plan_clusters("checks", 10, "damaged/test_check.py"),
            _plan_clusters("dead-machines", 20, "damaged/test_dead_machines.py", "damaged/test_lost_masters.py"),
            _plan_clusters("backups", 28, "test_backup.py", "test_backup_bucket.py", "test_external_etcd.py"),
            _plan_clusters("user-data", 25, "test_user_data.py"),
            Group("killed", (run_pytest("20 seeds", 21, KILLED),), {"KFS_KILL_SEEDS": "20"}),
        ),
        "failures": (
            _plan_clusters("power-cuts", 4, "damaged/test_power_cut.py"),
            _plan_clusters("fixtures", 15, "user_tests"),
            _plan_clusters("false-alarms", 85, "damaged/test_no_false_alarm.py"),
        ),
        "hostile": _plan_hostile_clients(),
        "heavy-writers": (Group("etcd-space", _plan_heavy_writers()),),
        "networks": (
            _plan_lab("dual", 80, LAB_IP_FAMILIES="ipv4,ipv6"),
            _plan_lab("ipv6", 79, LAB_IP_FAMILIES="ipv6"),
            _plan_lab("bookworm", 74, LAB_DEBIAN="bookworm"),
            _plan_lab_on_libvirt(driver),
        ),
        "fakes": _plan_fake_machines(),
        "newcomers": (
            Group("first-steps", (run_pytest("on new machines", 70, f"{_PROVISIONER}/newcomers"),)),
            _plan_clusters("installations", 36, "test_from_the_wheel.py", "test_bundle.py", "test_arm64.py"),
            _plan_exercises(),
        ),
        "engines": (Group("docker-podman", (run_pytest("on cgroup v2", 105, ENGINES),)),),
        "nfs": (Group("nfs-server", (run_pytest("a real server", 65, NFS),)),),
        "virtual-machines": tuple(
            Group(name, (run_pytest("a cluster", minutes, file),)) for name, (file, minutes) in SLOW_FILES.items()
        ),
    }
    named = list_groups(parts)
    return {
        **parts,
        "other-cluster": (_plan_remaining("cluster-tests", 90, _CLUSTER, named),),
        "other-provisioner": (_plan_remaining("provisioner-tests", 90, _PROVISIONER, named),),
    }


def choose_part(parts: Parts, today: date) -> str:
    return list(parts)[today.toordinal() % len(parts)]


def _plan_remaining(name: str, minutes: float, folder: str, groups: Sequence[Group]) -> Group:
    named = [path for group in groups for step in group.steps for path in step.paths if path.startswith(f"{folder}/")]
    return Group(name, (run_pytest("all other files", minutes, folder, ignored=named),), _MANY_CASES)


def _plan_clusters(name: str, minutes: float, *files: str) -> Group:
    return Group(name, (run_pytest("kfs cluster", minutes, *(f"{_PROVISIONER}/clusters/{file}" for file in files)),))


def _build_variables(number: int, provider: str = "nspawn") -> dict[str, str]:
    """The number distinguishes the name and the addresses of a lab."""
    return build_lab_variables(provider, f"kfs{number}", f"10.{number}.0.0/24", ROOT)


def _plan_lab(name: str, number: int, **variables: str) -> Group:
    return Group(name, run_in_lab(run_lab_tests()), _build_variables(number) | variables)


def _plan_three_masters() -> Group:
    tests = replace(run_lab_tests(31), role="prepare")  # the next step reads their audit log
    rights = run_module("unused rights of add-ons", 1, "tests.runners.unused_rights")
    variables = {
        **_build_variables(82),
        "LAB_MASTERS": "3",
        "LAB_WORKERS": "2",
        "LAB_MONITORING": "1",
        "LAB_LOG_ENDPOINT": "http://10.82.0.1:3182/loki/api/v1/push",
        "KFS_POWER_OFFS": "3",
        "KFS_PRESSURE": "1",
    }
    return Group("masters", run_in_lab(tests, rights), variables)


def _plan_exercises() -> Group:
    tests = run_pytest("fault, check and solution", 12, f"{_PROVISIONER}/exercises")
    return Group("exercises", run_in_lab(tests), _build_variables(71) | {"LAB_MASTERS": "3"})


def _plan_lab_on_libvirt(driver: str) -> Group:
    variables = _build_variables(83, "libvirt") | build_vm_variables(driver)
    return Group("libvirt", run_in_lab(run_vm_lab_tests(driver, 20), up_minutes=10), variables, needs_libvirt=True)


def _plan_lab_in_docker() -> Group:
    host = DockerHost(ROOT / ".soak" / "docker-host", 73)
    program = (PYTHON, "-m", "tests.support.docker_host")
    arguments = (str(host.directory), str(host.number))
    steps = (
        Step("start Docker", (*program, "start", *arguments), 1, "prepare"),
        *(replace(step, command=(*host.prefix, *step.command)) for step in run_in_lab(run_lab_tests())),
        Step("stop Docker", (*program, "stop", *arguments), 1, "clean up"),
    )
    return Group("in-docker", steps, _build_variables(73, "docker") | {"DOCKER_HOST": host.url})


def _plan_runtimes() -> tuple[Group, ...]:
    containers = run_pytest(
        "the tests with containers",
        22,
        "tests/real/cluster/node_interfaces",
        "tests/real/cluster/components/kubelet",
        "tests/real/cluster/components/apiserver/nodes",
        "tests/real/cluster/kubectl/containers",
    )
    newer = ROOT / ".soak" / "containerd2"
    download = Step("download", ("scripts/containerd-2", str(newer)), 1, "prepare")
    with_newer = {"PATH": f"{newer / 'bin'}{os.pathsep}{os.environ['PATH']}", "KFS_RUNTIME_FEATURES": "all"}
    return (
        Group("docker", (containers,), {"KFS_RUNTIME": "docker"}),
        _plan_lab("docker-lab", 81, LAB_RUNTIME="docker", KFS_RUNTIME="docker"),
        Group("native", (containers,), {"KFS_RUNTIME": "native"}),
        Group("containerd2", (download, containers), with_newer),
    )


def _plan_models() -> tuple[Group, ...]:
    simulation = run_pytest("Raft, growth and outages", 80, f"{_CLUSTER}/simulation")
    sizes = {"KFS_SEEDS": "10000", "KFS_MUTANTS": "all", "KFS_APPLICATIONS": "15", "KFS_NODES": "1500"}
    faults = run_pytest("3 rounds of 5 seeds", 9, f"{_CLUSTER}/etcd_under_faults")
    leader = run_pytest(
        "20, 65 and 300 s", 7, "tests/real/cluster/components/controller_manager/test_paused_leader_process.py"
    )
    churn = (
        run_module("memory in two hours", 6, "tests.runners.churn"),
        run_pytest("entries after 30 rounds", 6, f"{_CLUSTER}/embedded/test_churn.py"),
    )
    return (
        Group("simulation", (simulation,), sizes | _MANY_CASES),
        Group("etcd-faults", (faults,), {"KFS_CHECKER_ROUNDS": "3", "KFS_CHECKER_SEEDS": "5"}),
        Group("leader", (leader,), {"KFS_PAUSES_S": "20,65,300"}),
        Group("churn", churn, {"KFS_CHURN_ROUNDS": "30"}),
        Group("responses", (run_module("memory of 250 cases", 35, "tests.runners.response_memory", "--count=250"),)),
    )


def _plan_generated_input() -> tuple[Group, ...]:
    fuzz = run_pytest("every operation and patch", 30, f"{_CLUSTER}/fuzz")
    odd = run_pytest("odd values at every place", 20, f"{_CLUSTER}/components/apiserver/test_odd_objects.py")
    fast = run_pytest("make test with many cases", 45, "tests/fast", options=("--numprocesses=2", "--dist=loadfile"))
    return (
        Group("fuzz", (fuzz, odd), {"KFS_ODD_VALUES": "all", **_MANY_CASES}),
        Group("fast-tests", (fast,), {"KFS_WATCH_SEEDS": "300", **_MANY_CASES}),
        Group("rights", (run_module("100,000 requests", 43, "tests.runners.rights"),)),
    )


def _plan_comparisons() -> tuple[Group, ...]:
    histories = run_pytest("10,000 histories", 33, f"{_CLUSTER}/etcd_beside_upstream")
    kubelet = (
        run_module("pod scenarios", 6, "tests.runners.pod_scenarios", "compare"),
        run_module("generated pods", 10, "tests.runners.pod_scenarios.generated"),
    )
    kubectl = run_pytest("kubectl 1.34 to 1.37", 13, "tests/real/cluster/kubectl")
    return (
        Group("etcd", (histories,), {"KFS_HISTORIES": "10000", **_MANY_CASES}),
        Group("kubelet", kubelet),
        Group("controllers", (run_module("2,000 scenarios", 40, "tests.runners.oracle", "generate"),)),
        Group("extensions", (run_pytest("1,000 certificates", 8, f"{_CLUSTER}/extensions_beside_upstream"),)),
        Group("kubectl", (kubectl,), {"KFS_KUBECTL": "1.34,1.35,1.36,1.37"}),
        Group("clients", (run_module("Helm and the Python clients", 2, "tests.runners.client_releases"),)),
    )


def _plan_hostile_clients() -> tuple[Group, ...]:
    tenant = "tests.runners.hostile_tenant"
    # Rounds and samples last long enough for a 99th percentile of the neighbor's pods.
    combinations = ("--bytes=262144", "--match=^combination", "--rounds=3")
    sample = ("--bytes=2500000", "--match=^(?!combination|many)", "--once", "--every=13")
    requests = (
        run_module("each field with 64 KiB", 20, tenant, "--bytes=65536", "--once"),
        # A thread does not help within one call of orjson, pydantic-core or the garbage collector.
        run_module("combinations with 256 KiB", 8, tenant, *combinations, "--turn-s=1"),
        # With 2.5 MB, such a call can take 0.3 s or more, and the second tenant waits for it.
        run_module("a sample with 2.5 MB", 16, tenant, *sample, "--turn-s=1", "--wait-s=0.3"),
    )
    node_input = (
        run_module("each input with 64 KiB", 12, "tests.runners.hostile_node", "--bytes=65536"),
        run_module("each input with 1 MiB", 33, "tests.runners.hostile_node", "--bytes=1048576"),
    )
    slow = run_module("500 of each kind", 18, "tests.runners.slow_clients")
    slow_in_lab = run_module("on a master with 2 GB", 18, "tests.runners.slow_clients", "--lab")
    return (
        Group("tenant", requests),
        Group("hostile-node", node_input),
        Group("slow-clients", (slow,)),
        Group("slow-clients-lab", run_in_lab(slow_in_lab), _build_variables(71) | {"LAB_MEMORY_MB": "2048"}),
    )


def _plan_heavy_writers() -> tuple[Step, ...]:
    runner = "tests.runners.heavy_writer"
    small = ("--minutes=1", "--quota-bytes=50000000", "--connections=8", "--workers=2")
    return (
        run_module("1 MB for 20 minutes", 21, runner),
        run_module("a small quota", 2, runner, *small),
        *(
            run_module(f"{load} with upstream's etcd", 2, runner, *small, "--upstream", f"--load={load}")
            for load in ("rewrite", "create", "recreate")
        ),
    )


def _plan_fake_machines() -> tuple[Group, ...]:
    procedures = (
        run_pytest("interruptions of all shapes", 25, f"{_PROVISIONER}/on_fakes"),
        run_module("2,500 sequences of damage", 55, "tests.runners.damage"),
    )
    return (
        Group("procedures", procedures, {"KFS_INTERRUPTIONS": "all", **_MANY_CASES}),
        Group("mutants", (run_module("changed procedures", 49, "tests.runners.mutants", "--tests-s=10"),)),
    )


if __name__ == "__main__":
    tonight = choose_part(plan("qemu"), datetime.now(UTC).date())
    sys.exit(Search("soak", plan, tonight).main(sys.argv[1:]))
