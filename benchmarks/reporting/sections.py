"""The benchmarks of the page. Their sizes are chosen so that the short ones need about half an hour on two slow cores."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Section:
    """`peer` heads the peer's column. The result records the versions of `programs`.

    A long benchmark runs only if ONLY names it. Its result can be of another commit, which its section then names.
    """

    heading: str
    conditions: str
    arguments: str
    programs: str = ""
    peer: str = "upstream"
    is_long: bool = False
    benchmark: str = ""
    """The NAME of its file, if that is not its own."""


CONTROL_PLANE = "kube-apiserver kube-controller-manager kube-scheduler"
SECTIONS = {
    "start": Section(
        "The start of kfs up", "median of 5 runs", "--runs=5", "etcd kube-apiserver", "envtest's programs"
    ),
    "lab": Section("The lab", "one master, two workers, cached images; median of three", "--runs=3"),
    "footprint": Section(
        "The footprint of a lab",
        "sum of three machines; the pods are one Deployment; one run",
        "--runs=1",
        f"{CONTROL_PLANE} kubelet kube-proxy",
        "with upstream's five programs, and three add-ons that always run",
    ),
    "pod_start": Section(
        "The start of pods", "one master, two workers, a Deployment for each pod; median of 3 rounds", "--rounds=3"
    ),
    "etcd": Section("etcd", "each write is synced; median of 3 rounds", "--rounds=3", "etcd"),
    "apiserver": Section(
        "The apiserver",
        "5,000 pods of 1,000 templates in upstream's etcd; median of 3 rounds",
        "--pods=5000 --rounds=3",
        "etcd kube-apiserver",
    ),
    "scheduler": Section("The scheduler", "5,000 nodes; one run", "--nodes=5000", "kube-apiserver kube-scheduler"),
    "scale": Section(
        "The control plane",
        "with etcd, 100 nodes, 2,000 pods; one run",
        "--nodes=100 --pods=2000",
        f"etcd {CONTROL_PLANE}",
    ),
    "kubelet": Section(
        "The kubelet", "30 pods start at once on two workers; one run", "--pods=30 --rounds=1 --idle-s=60"
    ),
    "proxy": Section(
        "kube-proxy",
        "nftables, 1,000 Services of 5 endpoints; one start, 5 changes",
        "--services=1000 --changes=5",
        "kube-proxy nft",
    ),
    "load_balancers": Section("Load balancers", "one master, two workers; one run", ""),
    "dns": Section(
        "DNS", "queries per second of processor time; median of 5 rounds", "--rounds=5", "coredns", "CoreDNS"
    ),
    "ingress": Section(
        "Ingress",
        "100 Ingresses; median of 7 rounds",
        "--ingresses=100 --rounds=7",
        "nginx",
        "nginx, configured by hand",
    ),
    "kubeadm": Section(
        "The creation of a cluster",
        "bare machines on one host; kubeadm has all its images; median of three",
        "--kubeadm --runs=3",
        "kubelet etcd coredns",
        "kubeadm",
        is_long=True,
        benchmark="day_two",
    ),
    "fleet": Section(
        "Changes of a fleet",
        "all machines on one host; 100 Deployments of two replicas; one run",
        "--fleet 30 --earlier=.cache/earlier --runs=1",
        peer="commit 3fff7f13",
        is_long=True,
        benchmark="day_two",
    ),
    "small_fleets": Section(
        "Changes of small fleets",
        "all machines on one host; 10 and 33 Deployments of two replicas; one run",
        "--fleet 3 10 --earlier=.cache/earlier --runs=1",
        peer="commit 3fff7f13",
        is_long=True,
        benchmark="day_two",
    ),
    "failover": Section(
        "The failure of a machine",
        "three masters, two workers; time after the fault; one run",
        "--upstream",
        f"{CONTROL_PLANE} kubelet kube-proxy",
        "upstream's five programs",
        is_long=True,
    ),
    "shared_volume": Section(
        "PostgreSQL on a shared volume",
        "Ceph of three nodes, with `watch`, under pgbench; ten trials of each fault",
        "--shared-volume=30",
        is_long=True,
        benchmark="failover",
    ),
    "backups": Section(
        "Local volumes",
        "3 large files of 1 GB, or 300,000 of 1 KiB; memory of the largest process; one run",
        "",
        is_long=True,
    ),
}
"""By the NAME in bench_NAME.py and results/NAME.json."""
