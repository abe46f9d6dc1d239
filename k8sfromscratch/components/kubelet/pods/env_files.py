"""Reads files with environment variables from the emptyDir volumes of a pod. `core.containers.env_file` parses them."""

from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux.beneath import Directory

ENV_FILE_BYTES_MAX = 1 << 20


def read_env_files(pods_root: Path, uid: str, files: Iterable[tuple[str, str]]) -> dict[tuple[str, str], str]:
    """Returns the texts of the files by volume and path. Files that do not exist are absent.

    `pods_root` contains the directory of each pod. Raises ConfigError or OSError.
    """
    found = {}
    for volume, path in dict.fromkeys(files):
        try:
            with (
                Directory.at(pods_root) as pods,
                pods.open_directory(f"{uid}/volumes/kubernetes.io~empty-dir/{volume}") as directory,
            ):
                content = directory.read_file(path.strip("/"), ENV_FILE_BYTES_MAX + 1)
        except FileNotFoundError:
            continue
        if len(content) > ENV_FILE_BYTES_MAX:
            raise ConfigError(f"couldn't parse env file {path}: it is larger than {ENV_FILE_BYTES_MAX} bytes")
        found[volume, path] = content.decode(errors="replace")
    return found
