"""Compares the first deployment on three machines with kubeadm's, until the cluster's DNS answers on each machine.

The clock starts when the machines have booted. Ours then gets empty ones. kubeadm gets machines on which containerd runs,
with its programs and all its images, and its pod network is a bridge with static routes, which starts no pod.

The images are built from a folder with upstream's programs, so that no registry is needed.
"""

import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml
from measuring import REPOSITORY, Figures, medians_of
from reporting.table import Row, fill

from fleet.machines import MASTER, Cluster, Machines, boot
from k8sfromscratch.machine_tool.layout import PAUSE_IMAGE
from k8sfromscratch.provisioning.artifacts import build, oci
from tests.support.programs.upstream_kubelet import PREPARE_CONTAINER

ROWS = (Row("dns_s", "three machines, until DNS answers", "s", ratio=0.5),)
IN_IMAGES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd", "coredns")
ON_MACHINES = ("kubeadm", "kubelet", "kubectl")
BIN = "usr/local/bin"
LOADER = "/lib64/ld-linux-x86-64.so.2"
"""ldd does not list it for a program without libraries."""
KUBECTL = "kubectl --kubeconfig=/etc/kubernetes/admin.conf"
IGNORE = "--ignore-preflight-errors=all"
"""The machines are containers."""
INSTALL = f"""
set -e
export DEBIAN_FRONTEND=noninteractive
apt-get -qq update
apt-get -qq install --yes containerd containernetworking-plugins iptables nftables iproute2 bind9-dnsutils >/dev/null
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
END
cat >/etc/systemd/system/kubelet.service <<'END'
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/{BIN}/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \\
    --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS
Restart=always
END
systemctl daemon-reload
systemctl restart containerd
echo 1 >/proc/sys/net/ipv4/ip_forward
mkdir -p /etc/cni/net.d /lib/modules
{PREPARE_CONTAINER}
"""
NETWORK = """{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true,
"ipMasq": true, "ipam": {"type": "host-local", "subnet": "RANGE"}}]}"""
FIT_COREFILE = f"{KUBECTL} -n kube-system get configmap coredns -o yaml | sed '/^ *disable /d' | {KUBECTL} replace -f -"
"""Older releases of CoreDNS lack this option of the cache."""
WAIT_FOR_DNS = (
    "timeout 600 sh -c 'until dig +short +time=1 +tries=1 @10.96.0.10 kubernetes.default.svc.cluster.local"
    " | grep -qx 10.96.0.1; do sleep 0.1; done'"
)


def _read_version(*command: str | Path) -> str:
    return str(re.findall(r"\d+\.\d+\.\d+", subprocess.check_output(command, text=True))[0])


def _build_configuration(programs: Path) -> str:
    cluster = {
        "kubernetesVersion": "v" + _read_version(programs / "kubeadm", "version", "--output=short"),
        "etcd": {"local": {"imageTag": _read_version(programs / "etcd", "--version") + "-0"}},
        "networking": {"podSubnet": "10.244.0.0/16"},
    }
    kubelet = {"cgroupDriver": "cgroupfs", "failSwapOn": False, "evictionHard": {"memory.available": "100Mi"}}
    kubelet |= {"imageGCHighThresholdPercent": 100}
    proxy = {
        "mode": "nftables",
        "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    }
    return yaml.safe_dump_all(
        [
            {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", **cluster},
            {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", **kubelet},
            {"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", **proxy},
        ]
    )


def _copy_with_libraries(program: Path, root: Path) -> None:
    found = subprocess.run(["ldd", program], capture_output=True, text=True).stdout  # it fails for a static program
    places = {program: root / BIN / program.name}
    for library in map(Path, [LOADER, *re.findall(r"(/\S+) \(0x", found)]):
        places[library] = root / ("lib64" if library.name.startswith("ld-") else "usr/lib") / library.name
    for source, target in places.items():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)


def build_images(programs: Path, configuration: str, folder: Path) -> tuple[list[Path], str]:
    """Returns the archives, and kubeadm's name for the image `pause`. kube-proxy gets this host's `nft`."""
    (folder / "kubeadm.yaml").write_text(configuration)
    words = [str(programs / "kubeadm"), "config", "images", "list", f"--config={folder / 'kubeadm.yaml'}"]
    references = {Path(name).name.partition(":")[0]: name for name in subprocess.check_output(words, text=True).split()}
    archives = [build.ensure().image("pause").archive]
    for name in IN_IMAGES:
        for program in (programs / name, *([Path("/usr/sbin/nft")] if name == "kube-proxy" else [])):
            _copy_with_libraries(program, folder / name)
        config = oci.ImageConfig([f"/{BIN}/{name}"], env={"PATH": f"/{BIN}"})
        archives.append(folder / f"{name}.tar")
        oci.write_archive(
            archives[-1], references[name], [oci.make_layer(folder / name, folder / f"{name}.gz")], config
        )
    return archives, references["pause"]


def _run_on_all(work: Callable[[str], object], names: Sequence[str]) -> None:
    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(work, names))


def _prepare(machines: Machines, name: str, programs: Path, archives: Sequence[Path], pause: str) -> None:
    machines.run(name, INSTALL)
    for program in ON_MACHINES:
        machines.run(name, f"cat >/{BIN}/{program} && chmod 755 /{BIN}/{program}", (programs / program).read_bytes())
    for archive in archives:
        machines.run(name, "ctr --namespace k8s.io images import -", archive.read_bytes())
    machines.run(name, f"ctr --namespace k8s.io images tag --force {PAUSE_IMAGE} {pause} && sync")


def _connect_pods(machines: Machines, names: Sequence[str]) -> None:
    wait = f"{KUBECTL} wait nodes --all --timeout=120s --for=jsonpath='{{.spec.podCIDR}}' >/dev/null"
    listing = f"{KUBECTL} get nodes --no-headers --output=custom-columns=NAME:.metadata.name,RANGE:.spec.podCIDR"
    ranges = dict(map(str.split, machines.run(MASTER, f"{wait} && {listing}").splitlines()))

    def connect(name: str) -> None:
        routes = [
            f"ip route add {ranges[other]} via {machines.find_address(other)}" for other in names if other != name
        ]
        network = NETWORK.replace("RANGE", ranges[name]).encode()
        machines.run(name, " && ".join((*routes, "cat >/etc/cni/net.d/10-pods.conflist")), network)

    _run_on_all(connect, names)


def _measure_kubeadm(programs: Path, configuration: str, archives: Sequence[Path], pause: str) -> Figures:
    with boot(2) as machines:
        names = [MASTER, *machines.workers]
        _run_on_all(lambda name: _prepare(machines, name, programs, archives, pause), names)
        machines.run(MASTER, "cat >kubeadm.yaml", configuration.encode())
        began_s = time.monotonic()
        machines.run(MASTER, f"kubeadm init --config=kubeadm.yaml --node-name={MASTER} {IGNORE}")
        join = machines.run(MASTER, f"{FIT_COREFILE} >/dev/null && kubeadm token create --print-join-command").strip()
        _run_on_all(lambda name: machines.run(name, f"{join} --node-name={name} {IGNORE}"), machines.workers)
        _connect_pods(machines, names)
        _run_on_all(lambda name: machines.run(name, WAIT_FOR_DNS), names)
        return {"dns_s": time.monotonic() - began_s}


def _measure_ours() -> Figures:
    """`apply` ends when DNS answers on each machine."""
    with boot(2) as machines:
        cluster = Cluster(REPOSITORY, machines)
        cluster.write_file(machines.workers)
        return {"dns_s": cluster.run("apply").took_s}


def compare(programs: Path, runs: int) -> list[Row]:
    """The two sides alternate. An additional first run of ours fills the caches."""
    if missing := [name for name in (*ON_MACHINES, *IN_IMAGES) if not (programs / name).is_file()]:
        raise SystemExit(f"{programs} lacks {', '.join(missing)}")
    configuration = _build_configuration(programs)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as folder:
        archives, pause = build_images(programs, configuration, Path(folder))
        _measure_ours()
        pairs = [(_measure_ours(), _measure_kubeadm(programs, configuration, archives, pause)) for _ in range(runs)]
    return fill(ROWS, medians_of([ours for ours, _ in pairs]), medians_of([peer for _, peer in pairs]))
