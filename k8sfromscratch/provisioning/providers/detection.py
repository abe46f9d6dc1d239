"""Chooses the provider of a lab whose file names none: nspawn for root on Linux, and otherwise Docker or Podman.

`make lab` runs this file as a program before it installs anything, so it imports only the standard library. The program
prints the provider, or what the user must do to get one that works.
"""

import os
import platform
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path

JOIN_GROUP = "sudo usermod --append --groups docker $USER"
INSTALL_COMMANDS = {
    "apt-get": "sudo apt-get install docker.io",
    "dnf": "sudo dnf install moby-engine && sudo systemctl enable --now docker",
    "zypper": "sudo zypper install docker && sudo systemctl enable --now docker",
    "pacman": "sudo pacman -S docker && sudo systemctl enable --now docker",
}
"""The command that installs Docker, for each package manager of Linux."""
SELINUX_MODE = Path("/sys/fs/selinux/enforce")
PODMAN_SOCKET = Path("/run/podman/podman.sock")
WRAPPER_BYTES_MAX = 4096


def detect_provider(environ: Mapping[str, str] = os.environ) -> str:
    """Returns the name of the provider, or "" if this host has none."""
    if is_linux_root() and not is_selinux_enforcing():
        return "nspawn"
    docker = shutil.which("docker", path=environ.get("PATH", ""))
    if environ.get("DOCKER_HOST") or (docker and not _is_podman(Path(docker))):
        return "docker"
    return "podman" if shutil.which("podman", path=environ.get("PATH", "")) else ""


def is_linux_root() -> bool:
    return platform.system() == "Linux" and os.geteuid() == 0


def is_selinux_enforcing() -> bool:
    """nspawn machines are subject to the host's policy, which we do not support. Docker and Podman exempt theirs."""
    return os.access(SELINUX_MODE, os.R_OK) and SELINUX_MODE.read_text().strip() == "1"


def _is_podman(docker: Path) -> bool:
    """Returns whether the program `docker` is a link to Podman, or the script of the package podman-docker."""
    if docker.resolve().name.startswith("podman"):
        return True
    return docker.stat().st_size < WRAPPER_BYTES_MAX and b"podman" in docker.read_bytes()


def find_obstacle(environ: Mapping[str, str] = os.environ) -> str:
    """Returns what the user must do before this host can run a lab, or ""."""
    provider = detect_provider(environ)
    if not provider:
        return advise_installation()
    is_rootless = platform.system() == "Linux" and os.geteuid() != 0 and not environ.get("CONTAINER_HOST")
    if provider == "podman" and is_rootless and not os.access(PODMAN_SOCKET, os.W_OK):
        return (
            "a lab needs root or Docker, because the kubelet cannot run in rootless Podman. Run the command with sudo"
        )
    return ""


def advise_installation() -> str:
    """Returns the message for a host that has no provider."""
    if platform.system() == "Darwin":
        return (
            "a lab needs Docker or Podman. Install and start one: brew install --cask docker-desktop && open -a Docker"
        )
    if "microsoft" in platform.release().lower():
        return (
            "a lab needs root or Docker. Run the command with sudo, or install Docker Desktop in Windows, and turn on its"
            " WSL integration: winget.exe install Docker.DockerDesktop"
        )
    if is_selinux_enforcing():
        advice = "SELinux is enforcing, so a lab needs Docker or Podman. Install Docker and log in again"
    else:
        advice = "a lab needs root or Docker. Run the command with sudo, or install Docker and log in again"
    for program, command in INSTALL_COMMANDS.items():
        if shutil.which(program):
            return f"{advice}: {command} && {JOIN_GROUP}"
    return f"{advice}: https://docs.docker.com/engine/install/"


if __name__ == "__main__":
    if obstacle := find_obstacle():
        sys.exit(f"Nothing was changed: {obstacle}")
    print(detect_provider())
