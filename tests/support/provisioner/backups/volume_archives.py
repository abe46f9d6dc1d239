"""Helpers that several tests share. Subject: backups, volume archives."""

import os
import re
import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.connections.shell import build_script

(OPTIONS,) = re.findall(r"^OPTIONS='(.*)'$", build_script("volumes"), re.MULTILINE)


def pack_volume(folder: Path, path_bytes: int) -> Path:
    """Returns the archive of a volume whose sparse file has a path of this length, with the leading `./`."""
    (folder / "volume").mkdir()
    directory = os.open(folder / "volume", os.O_RDONLY)
    remaining = path_bytes - len("./")
    while remaining > 250:
        os.mkdir("d" * 199, dir_fd=directory)
        parent = directory
        directory = os.open("d" * 199, os.O_RDONLY, dir_fd=parent)
        os.close(parent)
        remaining -= 200
    file = os.open("f" * remaining, os.O_CREAT | os.O_WRONLY, dir_fd=directory)
    os.pwrite(file, b"row", 2**20)
    os.close(file)
    os.close(directory)
    words = ["--create", "--format=posix", "--sparse", *OPTIONS.split(), "--directory=volume", "."]
    subprocess.run(["tar", "--gzip", "--file=archive", *words], cwd=folder, check=True)
    return folder / "archive"
