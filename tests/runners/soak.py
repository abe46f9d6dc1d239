"""Runs the long tests that `make nightly` omits (`make soak`): variants of the lab, simulations and fuzzing.

`tests.runners.long_run` runs the groups, continues an interrupted run and writes the report.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import long_run
from tests.runners.lab_steps import (
    KILLED,
    SLOW_CLUSTERS,
    build_lab_variables,
    build_vm_sizes,
    run_in_lab,
    run_lab_tests,
    run_pytest,
    run_vm_lab_tests,
)
from tests.runners.steps import Group, Step
from tests.support.docker_host import DockerHost
from tests.support.programs import libvirtd

DIRECTORY = ROOT / ".soak"
_TENANT = (sys.executable, "-m", "tests.runners.hostile_tenant")
_SAMPLE = ("--match=^(?!combination|many)", "--once", "--every=13")
"""Lasts long enough for a 99th percentile of the neighbor's pods. Below 100 of them, it would be the maximum."""
_COMBINATIONS = ("--match=^combination", "--rounds=3")
"""One round gives only about 50 of the neighbor's pods."""
_UNUSED_RIGHTS = Step("unused rights of add-ons", (sys.executable, "-m", "tests.runners.unused_rights"), 300)
_SLOW = (sys.executable, "-m", "tests.runners.slow_clients")
_NODE = (sys.executable, "-m", "tests.runners.hostile_node")
_WITHOUT_ROOT = "tests/search/provisioner/newcomers/test_without_root.py"
_CLUSTER_TESTS = {
    "releases": "test_releases.py test_life.py",
    "upgrades": "test_upgrade.py",
    "keys": "test_keys.py",
    "backups": "test_backup.py test_backup_bucket.py test_external_etcd.py test_snapshots.py",
    "plans": "test_plan.py test_members.py",
    "installations": "test_from_the_wheel.py test_bundle.py test_arm64.py",
    "repairs": "damaged/test_repairs.py damaged/test_interrupted.py",
    "checks": "damaged/test_check.py",
    "dead-machines": "damaged/test_dead_machines.py damaged/test_lost_masters.py damaged/test_volumes.py",
    "settings": "settings daily_work",
    "upstream": "upstream",
}
"""Groups with parts of tests/search/provisioner/clusters, because the whole folder takes hours. The group `clusters` has the rest."""


def plan(driver: str = "qemu") -> tuple[Group, ...]:
    """Returns all groups. `driver` is that of libvirt's domains."""
    directory = DIRECTORY / "libvirt"
    variables = {**build_lab_variables("libvirt", "kfsn", "10.83.0.0/24", directory), **build_vm_sizes(driver)}
    steps = run_in_lab(run_vm_lab_tests(driver), directory, up_s=3600)
    return (*_labs(), Group("libvirt", "A lab on libvirt", steps, variables), *_SLOW_TESTS)


def _labs() -> tuple[Group, ...]:
    masters, docker, newer = DIRECTORY / "masters", DIRECTORY / "docker", DIRECTORY / "containerd2"
    containers = run_pytest(
        "the tests with containers",
        3600,
        "tests/real/cluster/node_interfaces/cri",
        "tests/real/cluster/components/kubelet",
        "tests/real/cluster/components/apiserver/nodes",
        "tests/real/cluster/kubectl/containers",
    )
    return (
        Group(
            "masters",
            "A lab of three masters",
            run_in_lab(run_lab_tests(3600), masters, after=[_UNUSED_RIGHTS]),
            {
                **build_lab_variables("nspawn", "kfs3", "10.82.0.0/24", masters),
                "LAB_MASTERS": "3",
                "LAB_WORKERS": "2",
                "LAB_MONITORING": "1",
                "LAB_LOG_ENDPOINT": "http://10.82.0.1:3182/loki/api/v1/push",
                "KFS_POWER_OFFS": "3",
                "KFS_PRESSURE": "1",
                "KFS_TIMING": "1",
            },
        ),
        Group(
            "docker",
            "Pods with Docker",
            (containers, *run_in_lab(run_lab_tests(3600), docker)),
            {
                **build_lab_variables("nspawn", "kfsd", "10.81.0.0/24", docker),
                "LAB_RUNTIME": "docker",
                "KFS_RUNTIME": "docker",
            },
        ),
        Group(
            "native",
            "Pods without a container daemon",
            (containers,),
            {"KFS_RUNTIME": "native"},
        ),
        Group(
            "containerd2",
            "Pods with containerd 2",
            (Step("download", (str(ROOT / "tools" / "containerd-2"), str(newer)), 600), containers),
            {"PATH": f"{newer / 'bin'}{os.pathsep}{os.environ['PATH']}", "KFS_RUNTIME_FEATURES": "all"},
        ),
        _lab_with_families("dual", "A dual-stack lab", "ipv4,ipv6", "kfs46", "10.80.0.0/24"),
        _lab_with_families("ipv6", "An IPv6-only lab", "ipv6", "kfs6", "10.79.0.0/24"),
        Group(
            "trixie",
            "A lab of Debian 13",
            run_in_lab(run_lab_tests(3600), DIRECTORY / "trixie"),
            {**build_lab_variables("nspawn", "kfs13", "10.74.0.0/24", DIRECTORY / "trixie"), "LAB_DEBIAN": "trixie"},
        ),
        _lab_in_docker(),
        Group(
            "compact",
            "A lab with the compact layout",
            run_in_lab(run_lab_tests(3600), DIRECTORY / "compact"),
            {
                **build_lab_variables("nspawn", "kfsco", "10.72.0.0/24", DIRECTORY / "compact"),
                "LAB_CONTROL_PLANE": "compact",
            },
        ),
        _lab_with_applications(),
    )


def _lab_with_applications() -> Group:
    directory, tests = (
        DIRECTORY / "apps",
        run_pytest("their tasks", 7200, "tests/release/applications", "--timeout=1800"),
    )
    variables = {**build_lab_variables("nspawn", "kfsap", "10.70.0.0/24", directory), "LAB_MASTERS": "3"}
    return Group("apps", "Real applications", run_in_lab(tests, directory), variables)


def _lab_in_docker() -> Group:
    directory, host = DIRECTORY / "in-docker", DockerHost(DIRECTORY / "docker-host", 73)
    start, stop = (
        (sys.executable, "-m", "tests.support.docker_host", action, str(host.directory), str(host.number))
        for action in ("start", "stop")
    )
    inside = (
        replace(step, command=(*host.prefix, *step.command)) for step in run_in_lab(run_lab_tests(3600), directory)
    )
    return Group(
        "in-docker",
        "A lab of machines in Docker",
        (Step("start Docker", start, 300), *inside, Step("stop Docker", stop, 300, cleans_up=True)),
        {**build_lab_variables("docker", "kfsid", "10.73.0.0/24", directory), "DOCKER_HOST": host.url},
    )


def _lab_with_families(name: str, title: str, families: str, lab: str, cidr: str) -> Group:
    directory = DIRECTORY / name
    variables = {**build_lab_variables("nspawn", lab, cidr, directory), "LAB_IP_FAMILIES": families}
    return Group(name, title, run_in_lab(run_lab_tests(3600), directory), variables)


def _divide_cluster_tests() -> Iterator[Group]:
    folder = "tests/search/provisioner/clusters"
    parts = {key: [f"{folder}/{name}" for name in names.split()] for key, names in _CLUSTER_TESTS.items()}
    for key, paths in parts.items():
        yield Group(key, f"kfs cluster: {key.replace('-', ' ')}", (run_pytest("tests", 7200, *paths),))
    ignored = (f"--ignore={path}" for paths in parts.values() for path in paths)
    yield Group("clusters", "kfs cluster: all other tests", (run_pytest("tests", 7200, folder, *ignored),))


_SLOW_TESTS = (
    Group(
        "killed",
        "The provisioner killed",
        (run_pytest("20 seeds", 7200, KILLED, "--timeout=7000"),),
        {"KFS_KILL_SEEDS": "20"},
    ),
    Group(
        "procedures",
        "The provisioner's procedures on fake machines",
        (
            run_pytest("interruptions of all shapes", 1800, "tests/search/provisioner/on_fakes", "--timeout=900"),
            Step("5,000 sequences of damage", (sys.executable, "-m", "tests.runners.damage"), 7200),
        ),
        {"KFS_INTERRUPTIONS": "all"},
    ),
    Group(
        "mutants",
        "Small changes of the procedures, which their tests must notice",
        (Step("mutants", (sys.executable, "-m", "tests.runners.mutants", "--tests-s=10"), 14400),),
    ),
    *_divide_cluster_tests(),
    Group(
        "newcomers",
        "README, a tutorial and guides on new machines",
        (
            run_pytest(
                "first steps",
                10800,
                "tests/search/provisioner/newcomers",
                f"--ignore={_WITHOUT_ROOT}",
                "--timeout=3600",
            ),
        ),
    ),
    Group(
        "without-root",
        "README's test command on new machines",
        (run_pytest("as a user", 7200, _WITHOUT_ROOT, "--timeout=3600"),),
    ),
    *(
        Group(key, f"Virtual machines: {key}", (run_pytest("a cluster", 9000, file),))
        for key, file in SLOW_CLUSTERS.items()
    ),
    Group(
        "simulation",
        "Simulation",
        (
            run_pytest(
                "10,000 seeds of Raft", 7200, "tests/search/cluster/simulation/test_raft_seeds.py", "--timeout=7000"
            ),
            run_pytest("every planted bug", 3600, "tests/search/cluster/simulation/test_raft_mutants.py"),
            run_pytest(
                "growth and outages",
                7200,
                "tests/search/cluster/simulation/test_growth.py",
                "tests/search/cluster/simulation/test_outages.py",
                "--timeout=3600",
            ),
            run_pytest(
                "300 seeds of watches", 3600, "tests/fast/cluster/components/apiserver/store/test_random_watches.py"
            ),
        ),
        {
            "KFS_WATCH_SEEDS": "300",
            "KFS_SEEDS": "10000",
            "KFS_MUTANTS": "all",
            "KFS_APPLICATIONS": "15",
            "KFS_NODES": "1500",
        },
    ),
    Group(
        "differential",
        "etcd beside upstream's",
        (run_pytest("10,000 histories", 7200, "tests/search/cluster/etcd_beside_upstream", "--timeout=7000"),),
        {"KFS_HISTORIES": "10000"},
    ),
    Group(
        "kubelet",
        "Our kubelet beside the record of upstream's",
        (
            Step("pod scenarios", (sys.executable, "-m", "tests.runners.pod_scenarios", "compare"), 3600),
            Step("generated pods", (sys.executable, "-m", "tests.runners.pod_scenarios.generated"), 3600),
        ),
    ),
    Group(
        "oracle",
        "Controllers and scheduler beside upstream's",
        (Step("2,000 generated scenarios", (sys.executable, "-m", "tests.runners.oracle", "generate"), 14400),),
    ),
    Group(
        "rights",
        "Rights beside upstream's",
        (Step("100,000 generated requests", (sys.executable, "-m", "tests.runners.rights"), 7200),),
    ),
    Group(
        "checker",
        "etcd's members under faults",
        (run_pytest("3 rounds of 5 seeds", 7200, "tests/search/cluster/etcd_under_faults", "--timeout=7000"),),
        {"KFS_CHECKER_ROUNDS": "3", "KFS_CHECKER_SEEDS": "5"},
    ),
    Group(
        "kubectl",
        "kubectl 1.34 to 1.37",
        (run_pytest("the tests of kubectl", 3600, "tests/real/cluster/kubectl"),),
        {"KFS_KUBECTL": "1.34,1.35,1.36,1.37"},
    ),
    Group(
        "clients",
        "Releases of Helm and the Python clients",
        (Step("7 releases", (sys.executable, "-m", "tests.runners.client_releases"), 1800),),
    ),
    Group(
        "leader",
        "A leader that is paused",
        (
            run_pytest(
                "20, 65 and 300 s",
                1800,
                "tests/fast/cluster/components/controller_manager/test_paused_leader_process.py",
                "--timeout=900",
            ),
        ),
        {"KFS_PAUSES_S": "20,65,300"},
    ),
    Group(
        "tenant",
        "A hostile tenant's requests",
        (
            Step("each field with 64 KiB", (*_TENANT, "--bytes=65536", "--once"), 3600),
            # A thread does not help within one call of orjson, pydantic-core or the garbage collector.
            Step("combinations with 256 KiB", (*_TENANT, "--bytes=262144", *_COMBINATIONS, "--turn-s=1"), 1800),
            # With 2.5 MB, such a call can take 0.3 s or more, and the second tenant waits for it.
            Step("a sample with 2.5 MB", (*_TENANT, "--bytes=2500000", *_SAMPLE, "--turn-s=1", "--wait-s=0.3"), 3600),
        ),
    ),
    Group(
        "hostile-node",
        "A hostile tenant's input to nodes",
        (
            Step("each image, answer, log and packet with 64 KiB", (*_NODE, "--bytes=65536"), 7200),
            Step("each image, answer, log and packet with 1 MiB", (*_NODE, "--bytes=1048576"), 14400),
        ),
    ),
    Group(
        "slow-clients",
        "Clients that are slow or abort",
        (
            Step("500 of each kind", _SLOW, 1800),
            *run_in_lab(Step("on a master with 2 GB", (*_SLOW, "--lab"), 1800), DIRECTORY / "slow"),
        ),
        {**build_lab_variables("nspawn", "kfssl", "10.71.0.0/24", DIRECTORY / "slow"), "LAB_MEMORY_MB": "2048"},
    ),
    Group(
        "churn",
        "Tenants that come and go",
        (
            Step("memory in two hours", (sys.executable, "-m", "tests.runners.churn"), 7200),
            run_pytest(
                "entries after 30 rounds", 3600, "tests/search/cluster/embedded/test_churn.py", "--timeout=3500"
            ),
        ),
        {"KFS_CHURN_ROUNDS": "30"},
    ),
    Group(
        "fuzz",
        "Fuzzing",
        (
            run_pytest("every operation and patch", 3600, "tests/search/cluster/fuzz"),
            run_pytest(
                "odd values at every place",
                3600,
                "tests/search/cluster/components/apiserver/test_odd_objects.py",
                "--timeout=1800",
            ),
        ),
        {"KFS_FUZZ": "all", "KFS_ODD_VALUES": "all"},
    ),
)


@contextmanager
def _prepare(keys: Sequence[str]) -> Iterator[Sequence[Group]]:
    if "libvirt" not in keys:
        yield plan()
        return
    with libvirtd.running(DIRECTORY / "logs"):
        yield plan(libvirtd.driver())


def main(argv: Sequence[str]) -> int:
    return long_run.main(argv, "soak", DIRECTORY, [group.key for group in plan()], _prepare)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
