"""A new Debian system in a directory. It shares the kernel, the processes and the network with the host, and gets the
host's settings for package downloads.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

DEBIAN = "bookworm"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DOWNLOAD_SETTINGS = re.compile(r"PIP_\w+|\w+_proxy|SSL_CERT_FILE|NODE_EXTRA_CA_CERTS|npm_config_\w+", re.IGNORECASE)
DOWNLOAD_FILES = ("/etc/resolv.conf", "/etc/hosts", "/etc/pip.conf", "/etc/ssl/certs/ca-certificates.crt")

ENTER = """
mount --rbind /dev "$0/dev"
mount --rbind /proc "$0/proc"
exec chroot "$0" "$@"
"""
"""Runs a program in a root directory. The mounts disappear when it ends."""


def make_clean_root(root: Path, packages: str, release: str = DEBIAN) -> None:
    """Installs a minimal system and these packages, which are separated by commas."""
    options = ("--quiet", "--variant=minbase", "--mode=root", '--aptopt=APT::Install-Recommends "false"')
    subprocess.run(["mmdebstrap", *options, f"--include={packages}", release, root], check=True)
    for file in filter(os.path.exists, DOWNLOAD_FILES):
        copy = root / file.lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.unlink(missing_ok=True)
        shutil.copy(file, copy)


def copy_download_settings(root: Path) -> dict[str, str]:
    """Returns the host's variables for downloads, and copies the files that they name."""
    found = (name for name in os.environ if DOWNLOAD_SETTINGS.fullmatch(name))
    return {name: _copy_settings_file(os.environ[name], root) for name in found}


def _copy_settings_file(value: str, machine: Path) -> str:
    """Returns the path of a copy on the machine, if a setting is the path of a file. Otherwise, returns the value.

    The copy has a directory of its own, because Debian's package ca-certificates writes its bundle again when it is
    installed.
    """
    if not Path(value).is_file():
        return value
    copy = Path("/opt/downloads") / Path(value).name
    target = machine / copy.relative_to("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(value, target)
    return str(copy)
