"""A lab without a provider in its file gets one that the host can run, and `make lab` installs its packages."""

import os
import platform
import shutil
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import detection, loader
from k8sfromscratch.provisioning.providers.detection import advise_installation, detect_provider
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


@pytest.fixture(autouse=True)
def _with_engines(_without_engines: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loader, "detect_provider", detect_provider)


def add_programs(folder: Path, **scripts: str) -> None:
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)


def choose(folder: Path, text: str = "") -> str:
    (folder / "cluster.yaml").write_text(text or "{}")
    return loader.load_spec(folder / "cluster.yaml", {"PATH": str(folder), "KFS_LAB_DIR": str(folder / "lab")}).provider


@pytest.mark.parametrize(
    ("system", "user_id", "programs", "provider"),
    [
        ("Linux", 0, ["docker"], "nspawn"),
        ("Linux", 1000, ["docker", "podman"], "docker"),
        ("Linux", 1000, ["podman"], "podman"),
        ("Darwin", 0, ["docker"], "docker"),
    ],
)
def test_a_new_lab_gets_what_the_host_has(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, system: str, user_id: int, programs: list[str], provider: str
) -> None:
    monkeypatch.setattr(platform, "system", lambda: system)
    monkeypatch.setattr(os, "geteuid", lambda: user_id)
    add_programs(tmp_path, **dict.fromkeys(programs, ""))
    assert choose(tmp_path) == provider
    assert choose(tmp_path, "provider: libvirt") == "libvirt"


@pytest.mark.parametrize(("provider", "user_id"), [("docker", 0), ("nspawn", 1000)])
def test_an_existing_lab_keeps_its_provider(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, provider: str, user_id: int
) -> None:
    LabRecord(provider=provider).save(StateDirectory.of_lab({"KFS_LAB_DIR": str(tmp_path / "lab")}))
    monkeypatch.setattr(os, "geteuid", lambda: user_id)
    add_programs(tmp_path, docker="")
    assert choose(tmp_path) == provider


@pytest.mark.parametrize(
    ("system", "release", "manager", "command"),
    [
        ("Linux", "6.8.0-45-generic", "apt-get", "apt-get install docker.io"),
        ("Linux", "6.11.4-301.fc41.x86_64", "dnf", "dnf install"),
        ("Linux", "5.15.167.4-microsoft-standard-WSL2", "apt-get", "winget"),
        ("Linux", "6.6.0", "apk", "https://"),
        ("Darwin", "24.1.0", "brew", "brew install"),
    ],
)
def test_the_advice_fits_the_system(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, system: str, release: str, manager: str, command: str
) -> None:
    add_programs(tmp_path, **{manager: ""})
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(platform, "system", lambda: system)
    monkeypatch.setattr(platform, "release", lambda: release)
    assert command in advise_installation()


@pytest.fixture
def fedora(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """SELinux is enforcing, and `docker` is the script of podman-docker."""
    (tmp_path / "enforce").write_text("1")
    add_programs(tmp_path, podman="", dnf="", docker='exec /usr/bin/podman "$@"')
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(platform, "system", lambda: "Linux")
    monkeypatch.setattr(platform, "release", lambda: "6.17.1-300.fc43.x86_64")
    monkeypatch.setattr(detection, "SELINUX_MODE", tmp_path / "enforce")
    monkeypatch.setattr(detection, "PODMAN_SOCKET", tmp_path / "missing")


def test_the_advice_on_fedora_leads_to_a_provider_that_works(fedora, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert "with sudo" in detection.find_obstacle({"PATH": str(tmp_path)})
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert detection.find_obstacle({"PATH": str(tmp_path)}) == "" and choose(tmp_path) == "podman"
    for program in ("podman", "docker"):
        (tmp_path / program).unlink()
    obstacle = detection.find_obstacle({"PATH": str(tmp_path)})
    assert "dnf install" in obstacle and "with sudo" not in obstacle


def test_nspawn_is_refused_under_selinux_before_any_build(fedora, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    with pytest.raises(MissingTool, match=r"SELinux is enforcing: set `provider: podman`"):
        provider_for(ClusterSpec(provider="nspawn"), StateDirectory(tmp_path / "lab")).prepare()


def install(folder: Path, *packages: str, **programs: str) -> subprocess.CompletedProcess[str]:
    """Runs a copy of scripts/system-packages that finds only these programs."""
    for name in ("mktemp", "rm", "sleep", "tail", "touch", "cat", "grep"):
        (folder / name).symlink_to(str(shutil.which(name)))
    add_programs(folder, **programs)
    script = (ROOT / "scripts/system-packages").read_text().replace(":/usr/sbin:/sbin", "")
    command = ["/bin/sh", "-c", script, "system-packages", *packages]
    return subprocess.run(command, env={"PATH": str(folder)}, capture_output=True, text=True, check=False)


def test_dnf_installs_the_missing_packages_after_their_names(tmp_path: Path) -> None:
    done = install(tmp_path, "iproute2", "nftables", id="echo 0", nft="", dnf=f'echo "$*" >{tmp_path}/called')
    assert (done.returncode, done.stdout) == (0, "Installing system packages with dnf: iproute\n")
    assert (tmp_path / "called").read_text().endswith(" iproute\n")


UBUNTU = {"apt-get": "exit 100", "apt-cache": 'case "$*" in *vagrant*) exit 100 ;; esac'}


@pytest.mark.parametrize(
    ("package", "programs", "message"),
    [
        ("iproute2", {"id": "echo 1000", "dnf": ""}, "sudo dnf install iproute\n"),
        ("iproute2", {"id": "echo 0", "dnf": "echo no network; exit 1"}, "no network\n"),
        ("openssh-client", {"id": "echo 0", "pacman": ""}, "sudo pacman -S --needed openssh\n"),
        ("qemu-utils", {"id": "echo 0", "zypper": ""}, "sudo zypper install qemu-tools\n"),
        ("libvirt-daemon-system", {"id": "echo 1000", "dnf": ""}, "sudo dnf install libvirt-daemon-kvm\n"),
        ("iproute2", {"id": "echo 0"}, "ip: use the package manager of this system"),
        ("skopeo", {"id": "echo 0", "dnf": ""}, "Debian has it in the package skopeo"),
        ("vagrant", {"id": "echo 0", "pacman": ""}, "hashicorp.com/vagrant/install"),
        ("vagrant", {"id": "echo 0", **UBUNTU}, "hashicorp.com/vagrant/install"),
        ("vagrant-libvirt", {"id": "echo 0", "vagrant": "", **UBUNTU}, "vagrant plugin install vagrant-libvirt"),
    ],
)
def test_packages_that_cannot_be_installed_are_named(
    tmp_path: Path, package: str, programs: dict[str, str], message: str
) -> None:
    done = install(tmp_path, package, **programs)
    assert done.returncode == 1 and message in done.stderr


def test_a_system_with_all_programs_needs_no_package_manager(tmp_path: Path) -> None:
    assert install(tmp_path, "iproute2", ip="").returncode == 0


@pytest.mark.parametrize("manager", ["dnf", "pacman", "zypper"])
def test_programs_count_however_they_were_installed(tmp_path: Path, manager: str) -> None:
    packages = ("libvirt-daemon-system", "libvirt-clients", "qemu-system-x86", "vagrant", "vagrant-libvirt")
    programs = dict.fromkeys((manager, "virtqemud", "virsh", "qemu-kvm"), "exit 1")
    assert install(tmp_path, *packages, vagrant="echo 'vagrant-libvirt (0.12.2, global)'", **programs).returncode == 0
