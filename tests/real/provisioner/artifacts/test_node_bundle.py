"""The programs of the node bundle run on a system that has only a static shell: no C library, and no /etc."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import PYTHON, RUNTIME, SERVICE_PATH
from k8sfromscratch.provisioning.artifacts import build, node_bundle
from k8sfromscratch.provisioning.artifacts.environment import list_machine_trees
from k8sfromscratch.provisioning.system import PLUGINS

ENTER = """
set -e
mount -t overlay -o "lowerdir=$1" overlay "$2"
mount --rbind /dev "$2/dev"
mount -t proc proc "$2/proc"
mount -t tmpfs run "$2/run"
exec chroot "$2" /bin/sh -ec "$3"
"""
IMPORTS = """
import ctypes, glob, importlib, os, sysconfig
import bcrypt, cryptography.x509, grpc, lmdb, nacl.secret, numpy, obstore, orjson, pydantic, pyrage, uvloop, yaml
for file in glob.glob(os.path.dirname(os.__file__) + "/lib-dynload/*.so"):
    importlib.import_module(os.path.basename(file).partition(".")[0])
ctypes.CDLL("libseccomp.so.2")
print("imported")
"""
COMMANDS = {
    f"{PYTHON} -c '{IMPORTS}'": "imported",
    "ip link add v type vxlan id 1 dstport 8472; bridge fdb show dev v; ss -l; ip -json link show v": '"ifname":"v"',
    "nft add table t; nft add chain t c; nft add rule t c meta l4proto tcp accept; nft list ruleset": "accept",
    "iptables -A FORWARD -p tcp --dport 80 -m comment --comment ours -j MARK --set-mark 1; iptables-save": "ours",
    "conntrack -C; wg --version; bash --version": "wireguard-tools",
    f"cd {RUNTIME}/bin; ./containerd --version; ./containerd-shim-runc-v2 -v; ./ctr -v; ./runc -v; ./crun -V": "crun",
    f"for p in {' '.join(PLUGINS)}; do CNI_COMMAND=VERSION {RUNTIME}/usr/lib/cni/$p </dev/null; done": "supportedVersions",
    "/opt/*.layers/registry-*/usr/bin/docker-registry --version": "distribution",
}


@pytest.mark.timeout(1800)
def test_each_program_runs_without_any_file_of_the_machine(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("unshare", "busybox", root=True)
    artifacts = build.ensure(registry=True)
    base = tmp_path / "base"
    for directory in (base / "bin", base / "dev", base / "proc", base / "run", tmp_path / "root"):
        directory.mkdir(parents=True)
    (base / "bin/sh").write_bytes(Path("/bin/busybox").read_bytes())
    (base / "bin/sh").chmod(0o755)
    trees = [*list_machine_trees(artifacts.environment, is_master=True), node_bundle.unpack(artifacts.registry), base]
    enter = ["unshare", "--mount", "--net", "sh", "-c", ENTER, "sh", ":".join(map(str, trees)), tmp_path / "root"]
    variables = {"PATH": SERVICE_PATH, "LIBMOUNT_FORCE_MOUNT2": "always"}
    for command, expected in COMMANDS.items():
        # busybox's shell prefers its own `ip`.
        script = f'ip() {{ /opt/k8sfromscratch/system/bin/ip "$@"; }}\n{command}'
        done = subprocess.run([*enter, script], capture_output=True, text=True, env=variables, check=False)
        assert done.returncode == 0 and expected in done.stdout, (command, done.stdout, done.stderr)
