"""Chooses the provider of a lab whose file names none: nspawn for root on Linux, and otherwise Docker or Podman.

`make lab` runs this file as a program before it installs anything, so it imports only the standard library. The program
prints the provider, or how to install one.
"""

import os
import platform
import shutil
import sys
from collections.abc import Mapping

JOIN_GROUP = "sudo usermod --append --groups docker $USER"
INSTALL_COMMANDS = {
    "apt-get": "sudo apt-get install docker.io",
    "dnf": "sudo dnf install moby-engine && sudo systemctl enable --now docker",
    "zypper": "sudo zypper install docker && sudo systemctl enable --now docker",
    "pacman": "sudo pacman -S docker && sudo systemctl enable --now docker",
}
"""The command that installs Docker, for each package manager of Linux."""


def detect_provider(environ: Mapping[str, str] = os.environ) -> str:
    """Returns the name of the provider, or "" if this host can run none."""
    if platform.system() == "Linux" and os.geteuid() == 0:
        return "nspawn"
    if environ.get("DOCKER_HOST") or shutil.which("docker", path=environ.get("PATH", "")):
        return "docker"
    return "podman" if shutil.which("podman", path=environ.get("PATH", "")) else ""


def advise_installation() -> str:
    """Returns the message for a host that can run no provider."""
    if platform.system() == "Darwin":
        return (
            "a lab needs Docker or Podman. Install and start one: brew install --cask docker-desktop && open -a Docker"
        )
    if "microsoft" in platform.release().lower():
        return (
            "a lab needs root or Docker. Run the command with sudo, or install Docker Desktop in Windows, and turn on its"
            " WSL integration: winget.exe install Docker.DockerDesktop"
        )
    advice = "a lab needs root or Docker. Run the command with sudo, or install Docker and log in again"
    for program, command in INSTALL_COMMANDS.items():
        if shutil.which(program):
            return f"{advice}: {command} && {JOIN_GROUP}"
    return f"{advice}: https://docs.docker.com/engine/install/"


if __name__ == "__main__":
    if provider := detect_provider():
        print(provider)
    else:
        sys.exit(f"Nothing was changed: {advise_installation()}")
