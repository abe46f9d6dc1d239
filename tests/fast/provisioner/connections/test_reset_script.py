"""The real `remember.sh` and `reset.sh`: a reset removes what a deployment has added, and nothing else."""

import os

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.system import NETWORK_MANAGER_FILES, RESET
from k8sfromscratch.roles.runtime import render_plugin_script
from tests.support.checks.error_codes import naming
from tests.support.folder_machine.folder import Broken, Killed
from tests.support.folder_machine.machine import FolderMachine

CONFIG = "/etc/containerd/config.toml"
VOLUME = f"{layout.VOLUMES}/db/rows"
POD_MOUNT = "/var/lib/kubelet/pods/0123/volumes/my disk"
OWNERS_DATA = {
    "/var/lib/containerd/content/layer": "a layer from before the deployment",
    "/opt/cni/bin/own": "the owner's plugin",
    "/run/netns/own": "the owner's network",
    f"{layout.UNITS}/shop.service": "the owner's service",
}
OWNERS_LATER_DATA = {"/var/lib/docker/volumes/shop/orders": "a volume of Docker", "/etc/docker/daemon.json": "{}"}
REPLACED = {CONFIG: "the owner's settings", f"{layout.UNITS}/containerd.service": "the owner's unit"}
LEFT_BY_TESTS = ("/proc/", "/sys/", "/mnt/")


def read_files(machine: FolderMachine) -> dict[str, str]:
    return {path: text for path, text in machine.read_tree().items() if not path.startswith(LEFT_BY_TESTS)}


def deploy(machine: FolderMachine, *services: str) -> None:
    machine.remote.remember_state()
    for name in services:
        machine.install_service(name)
    for path in (f"{layout.VENV}/project.stamp", f"{layout.STATE}/release/good/settings", VOLUME):
        machine.write(path, "ours")


@pytest.fixture
def short_lists(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each entry of the lists costs several processes, so most tests keep only those that they need."""
    for name in ("CONFIGURATION", "PARENTS", "USERS", "SYSCTLS", "LINKS"):
        monkeypatch.setitem(RESET, name, ())
    needed = ("/var/lib/kubelet", "/var/lib/docker", "/var/lib/containerd", layout.ETCD_DATA)
    monkeypatch.setitem(RESET, "DATA", [entry for entry in RESET["DATA"] if entry.endswith(needed)])


with_short_lists = pytest.mark.usefixtures("short_lists")


def list_changes(machine: FolderMachine, *programs: str) -> list[str]:
    return [step for step in machine.steps if step.startswith(programs)]


def test_killed_resets_end_with_the_machine_as_its_owner_had_it(machine: FolderMachine) -> None:
    system = machine.system
    for path, text in (OWNERS_DATA | REPLACED).items():
        machine.write(path, text)
    os.utime(machine / CONFIG, (1, 1))
    system.active = {"containerd.service", "shop.service"}
    system.users["etcd"] = "the owner's user"
    deploy(machine, "containerd", "kubelet", "etcd")
    system.users["kube-apiserver"] = "Kubernetes component"
    for path in (CONFIG, layout.KEYS, f"{layout.ETCD_DATA}/db/data.mdb"):
        machine.write(path, "ours")
    for path, text in OWNERS_LATER_DATA.items():
        machine.write(path, text)
    machine.remote.remember_state()  # the next deployment
    for point in (POD_MOUNT, "/var/lib/kubelet/plugins/disk"):
        system.mount(point)
    system.mount("/run/netns/own")
    machine.write(f"{POD_MOUNT}/rows", "the data of a pod")
    kills = ["rm -f /var/lib/systemd/timers/stamp-etcd", "userdel", f"rm -rf {layout.ORIGINAL_STATE}.new"]

    def check_and_kill(step: str) -> None:
        if step.startswith(("rm ", "umount ", "cp ", "mv ")):
            files = machine.read_tree()
            assert OWNERS_DATA.items() <= files.items()
            assert {*REPLACED.values(), "the data of a pod"} <= {*files.values()}
        if step.startswith(("rm ", "umount ")):
            has_owners_unit = machine.read(f"{layout.UNITS}/containerd.service") == "the owner's unit"
            assert system.active <= {"shop.service", "containerd.service" if has_owners_unit else ""}, step
        if kills and step.startswith(kills[0]):
            del kills[0]
            raise Killed

    with machine.watching(check_and_kill):
        for _ in range(len(kills)):
            with pytest.raises(Killed):
                machine.remote.reset()
    assert not (machine / layout.ORIGINAL_STATE).exists(), "a half of the record must not count as one"
    files = {path: text for path, text in read_files(machine).items() if not path.startswith(layout.ORIGINAL_STATE)}
    assert files == OWNERS_DATA | OWNERS_LATER_DATA | REPLACED
    assert system.active == {"containerd.service", "shop.service"}
    assert (machine / CONFIG).stat().st_mtime == 1, "a copy keeps the times, the mode and the owner"
    assert system.users.keys() == {"root", "etcd"}
    assert machine.steps.count("systemctl stop containerd.service") == 2, "the third run keeps the owner's service"


def test_the_data_of_our_etcd_leave_a_directory_that_another_etcd_uses(machine: FolderMachine) -> None:
    owners = {f"{layout.ETCD_DATA}/default/member/db": "of the distribution's etcd"}
    for path, text in owners.items():
        machine.write(path, text)
    deploy(machine, "etcd")
    for name in ("db/data.mdb", "wal/0.wal", "removed-20270101-120000/db/data.mdb"):
        machine.write(f"{layout.ETCD_DATA}/{name}", "ours")
    machine.remote.reset()
    assert read_files(machine) == owners


def test_a_machine_without_our_software_is_left_alone(machine: FolderMachine) -> None:
    for path in (layout.KEYS, f"{layout.ETCD_DATA}/member/db", VOLUME):
        machine.write(path, "of another installer")
    assert machine.remote.reset() == []
    assert machine.steps == []


def test_the_record_is_private_and_complete_before_it_has_its_name(machine: FolderMachine) -> None:
    machine.write(f"{layout.PKI}/ca.key", "the key of an earlier cluster")
    machine.write(f"{layout.ETCD_DATA}/member/db", "the data of an earlier cluster")
    machine.write(f"{layout.ORIGINAL_STATE}.new/partial")
    record = layout.ORIGINAL_STATE

    def is_absent_or_complete() -> bool:
        has_entry = f"used {machine / layout.ETCD_DATA}\n" in (machine.read(f"{record}/data") or "")
        is_synced = machine.has_synced_content(f"{record}/data") and machine.has_synced_content(f"{record}/files")
        return (has_entry and is_synced) or not (machine / record).exists()

    with machine.revealing_nothing(), machine.always(is_absent_or_complete):
        machine.remote.remember_state()
    assert len(machine.find("the key of an earlier cluster")) == 2


def test_no_record_remains_if_a_copy_has_failed(machine: FolderMachine) -> None:
    machine.write(CONFIG, "the owner's settings")
    for interruption in machine.interrupt(machine.remote.remember_state, Broken, ("cp ",)):
        assert isinstance(interruption.error, StepFailed)
        assert not (machine / layout.ORIGINAL_STATE).exists()


@pytest.mark.parametrize(
    ("point", "keeps_volumes", "has_volume_disk"),
    [
        (POD_MOUNT, False, False),
        (f"{layout.VOLUMES}/db/share", False, False),
        (f"{layout.VOLUMES}/db/share", False, True),
        (f"{layout.STATE}/backups", True, False),
        (f"{layout.STATE}/backups", False, True),
    ],
)
@with_short_lists
def test_a_folder_with_a_mount_is_not_deleted(
    machine: FolderMachine, point: str, keeps_volumes: bool, has_volume_disk: bool
) -> None:
    deploy(machine, *(["kubelet"] if point == POD_MOUNT else []))
    if has_volume_disk:
        machine.system.mount(layout.VOLUMES)
    machine.system.mount(point, is_busy=True)
    machine.write(f"{point}/rows", "the data of the user")
    with pytest.raises(StepFailed, match=naming(Code.MOUNTS_REMAIN)) as refusal:
        machine.remote.reset(keeps_volumes=keeps_volumes)
    assert point in str(refusal.value).replace(r"\040", " ")
    assert machine.read(f"{point}/rows") == "the data of the user"
    assert (machine / layout.ORIGINAL_STATE).exists(), "the next run needs the record"


@with_short_lists
def test_a_mount_is_also_found_behind_a_link(machine: FolderMachine) -> None:
    (machine / layout.STATE).symlink_to(machine.make_directory("/srv/second disk"))
    deploy(machine)
    machine.system.mount("/srv/second disk/volumes/db")
    with pytest.raises(StepFailed, match=naming(Code.MOUNTS_REMAIN)):
        machine.remote.reset()
    assert machine.read(VOLUME) == "ours"


@pytest.mark.parametrize("disk", ["", layout.STATE, layout.VOLUMES])
@with_short_lists
def test_a_disk_that_is_mounted_after_the_check_keeps_its_files(machine: FolderMachine, disk: str) -> None:
    deploy(machine)
    if disk:
        machine.system.mount(disk)

    def mount_late(step: str) -> None:
        if step.startswith("rm ") and layout.STATE in step:
            machine.system.mount(f"{layout.STATE}/release/good", is_bind=False)

    with machine.watching(mount_late), pytest.raises(StepFailed, match="different device"):
        machine.remote.reset()
    assert machine.read(f"{layout.STATE}/release/good/settings") == "ours"


@with_short_lists
def test_volumes_remain_on_request(machine: FolderMachine) -> None:
    deploy(machine)
    machine.system.mount(f"{layout.VOLUMES}/db")
    assert machine.remote.reset(keeps_volumes=True) == [f"the persistent volumes in {layout.VOLUMES}"]
    assert read_files(machine) == {VOLUME: "ours"}


@with_short_lists
def test_a_disk_or_a_link_loses_only_its_content(machine: FolderMachine) -> None:
    (machine / layout.ETCD_DATA).symlink_to(machine.make_directory("/srv/etcd"))
    deploy(machine, "etcd")
    machine.write(f"{layout.ETCD_DATA}/db/data.mdb", "ours")
    machine.system.mount(layout.VOLUMES)
    machine.write(f"{layout.VOLUMES}/lost+found/12", "found by fsck")
    machine.remote.reset()
    assert read_files(machine) == {f"{layout.VOLUMES}/lost+found/12": "found by fsck"}
    assert (machine / layout.ETCD_DATA).is_symlink()


def test_the_containers_and_rules_of_others_remain(machine: FolderMachine) -> None:
    outputs = machine.system.outputs
    outputs["nft list tables"] = "table inet kube-proxy\n"
    machine.make_directory("/sys/class/net/cni0")
    deploy(machine, "containerd", "docker")
    machine.make_directory("/sys/class/net/flannel.1")
    later_data = {"/var/lib/containerd/layer": "of the namespace shop", "/var/lib/docker/layer": "of a container"}
    for path, text in later_data.items():
        machine.write(path, text)
    machine.system.mount(POD_MOUNT)
    machine.make_directory("/sys/fs/cgroup/kubepods")
    outputs |= {
        "ctr namespaces list": "k8s.io\nshop\n",
        "ctr --namespace k8s.io containers list": "pod\n",
        "ctr --namespace shop images list": "web\n",
        "docker ps --all --quiet --filter": "pod\n",
        "docker ps": "own\n",
        "nft list tables": "table inet kube-proxy\ntable ip flannel-ipv4\ntable inet own\ntable ip filter\n",
        "nft list table ip filter": "table ip filter {\n chain INPUT {\n tcp dport 23 drop\n }\n}\n",
    }
    assert len(machine.remote.reset()) == 2
    assert read_files(machine) == later_data
    assert machine.system.mounts and (machine / "/sys/fs/cgroup/kubepods").exists(), "they are of another kubelet"
    deletions = [step for step in list_changes(machine, "ctr") if "delete" in step]
    assert deletions == ["ctr --namespace k8s.io containers delete pod"]
    assert list_changes(machine, "docker rm", "ip link", "nft delete") == [
        "docker rm --force --volumes pod",
        "ip link delete flannel.1",
        "nft delete table ip flannel-ipv4",
    ]


@with_short_lists
@pytest.mark.parametrize("listing", ["docker volume ls", "docker images", "ctr --namespace shop containers list"])
def test_any_object_of_another_program_keeps_the_data_of_its_runtime(machine: FolderMachine, listing: str) -> None:
    runtime = "docker" if listing.startswith("docker") else "containerd"
    deploy(machine, runtime)
    machine.write(f"/var/lib/{runtime}/layer", "of the shop")
    machine.system.outputs |= {"ctr namespaces list": "shop\n", listing: "shop\n"}
    machine.remote.reset()
    assert read_files(machine) == {f"/var/lib/{runtime}/layer": "of the shop"}


@with_short_lists
def test_a_limit_returns_unless_the_owner_has_changed_it(machine: FolderMachine) -> None:
    deploy(machine)
    ours = machine.write("/proc/sys/fs/ours", "8192\n")
    changed = machine.write("/proc/sys/fs/changed", "9000\n")
    machine.write(layout.RAISED_LIMITS, f"{ours} 128 8192\n{changed} 128 8192\n")
    machine.remote.reset()
    assert (ours.read_text(), changed.read_text()) == ("128\n", "9000\n")


@with_short_lists
def test_without_a_record_the_data_of_the_runtimes_remain(machine: FolderMachine) -> None:
    machine.install_service("docker")
    machine.write("/var/lib/docker/layer", "of unknown origin")
    machine.remote.reset()
    assert read_files(machine) == {"/var/lib/docker/layer": "of unknown origin"}


@with_short_lists
def test_nothing_is_deleted_under_pods_that_do_not_end(machine: FolderMachine) -> None:
    deploy(machine, "kubelet")
    machine.write("/sys/fs/cgroup/kubepods/cgroup.procs")
    machine.replace_program("seq", "1\n")
    with pytest.raises(StepFailed, match=naming(Code.PODS_REMAIN)):
        machine.remote.reset()
    assert machine.read(VOLUME) == "ours"


@with_short_lists
def test_the_networks_of_podman_remain(machine: FolderMachine) -> None:
    machine.replace_program("iptables-save", "*nat\n:CNI-HOSTPORT-DNAT -\n")
    machine.replace_program("iptables", "-N CNI-HOSTPORT-DNAT\n")
    machine.replace_program("iptables-restore", "")
    deploy(machine, "kubelet")
    machine.system.mount("/run/netns/cni-0123")
    machine.remote.reset()
    assert list_changes(machine, "iptables-restore", "umount") == []


def test_the_containerd_of_the_machine_keeps_its_files_mounts_and_process(machine: FolderMachine) -> None:
    owners = {CONFIG: "the owner's settings", "/var/lib/containerd/layer": "of Docker", "/opt/cni/bin/own": "a plugin"}
    for path, text in owners.items():
        machine.write(path, text)
    machine.system.active = {"containerd.service", "firewalld.service"}
    deploy(machine, "kfs-containerd", "kubelet")
    for path in ("/var/lib/containerd/k8sfromscratch/layer", *NETWORK_MANAGER_FILES):
        machine.write(path, "ours")
    machine.write("/opt/cni/bin/bridge", render_plugin_script("portmap", ""))
    task = "/run/containerd/io.containerd.runtime.v2.task/k8s.io/other"
    for point in (task, "/run/k8sfromscratch-containerd/pod"):
        machine.system.mount(point)
    machine.remote.reset()
    assert read_files(machine) == owners
    assert list(machine.system.mounts) == [task] and "containerd.service" in machine.system.active
    assert list_changes(machine, "firewall-cmd") == ["firewall-cmd --quiet --reload"]


@with_short_lists
@pytest.mark.parametrize("has_plugin", [True, False])
def test_a_network_plugin_leaves_with_its_cluster(machine: FolderMachine, has_plugin: bool) -> None:
    """Without the plugin's configuration, the same names belong to the machine's owner."""
    machine.write("/sys/class/net/cilium_own/mtu", "1500")
    deploy(machine, "kubelet")
    for path in ("/sys/class/net/cilium_host/mtu", "/sys/class/net/eth1/mtu", "/run/cilium/state", "/var/lib/weave/db"):
        machine.write(path, "1")
    machine.system.mount("/run/cilium/cgroupv2")
    machine.replace_program("iptables-save", "*raw\n")
    machine.replace_program("iptables", "-N CILIUM_PRE_raw\n")
    machine.replace_program("iptables-restore", "")
    if has_plugin:
        machine.write("/etc/cni/net.d/05-cilium.conflist", "{}")
    machine.remote.reset()
    steps = list_changes(machine, "ip link delete", "umount", "iptables-restore")
    removed = ["umount /run/cilium/cgroupv2", "ip link delete cilium_host", "iptables-restore --wait --noflush"]
    assert steps == (removed if has_plugin else [])
    assert ("/var/lib/weave/db" in read_files(machine)) != has_plugin
