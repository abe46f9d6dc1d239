"""The files that containers can write outside of their volumes: /etc/hosts and termination messages.

Paths are relative to the pod's directory. `pod_volumes` creates and mounts the files.
"""

import os

from k8sfromscratch.linux.beneath import Directory

TERMINATION_MESSAGE_BYTES_MAX = 4096
HOSTS_BYTES_MAX = 1 << 20
"""Maximum size of /etc/hosts, to which containers may add lines. It is enough for about 20,000 names."""

HOSTS = "etc-hosts"


def truncate_files(pod: Directory) -> None:
    """Shortens each of the pod's files that exceeds its limit."""
    _truncate(pod, HOSTS, HOSTS_BYTES_MAX)
    for path in _termination_logs(pod):
        if (status := pod.status(path)) is not None and status.st_size > TERMINATION_MESSAGE_BYTES_MAX:
            pod.overwrite_file(path, read_termination_log(pod, path), 0o666)


def read_termination_log(directory: Directory, path: str) -> bytes:
    """Returns the end of the file, because programs write their error last."""
    with os.fdopen(directory.open_file(path), "rb") as stream:
        stream.seek(max(os.fstat(stream.fileno()).st_size - TERMINATION_MESSAGE_BYTES_MAX, 0))
        return stream.read(TERMINATION_MESSAGE_BYTES_MAX)


def locate_termination_log(name: str, attempt: int) -> str:
    return f"containers/{name}/{attempt}"


def _termination_logs(directory: Directory) -> list[str]:
    if directory.status("containers") is None:
        return []
    with directory.open_directory("containers") as containers:
        names = containers.entries()
    found = []
    for name in names:
        with directory.open_directory(f"containers/{name}") as attempts:
            found += [f"containers/{name}/{attempt}" for attempt in attempts.entries()]
    return found


def _truncate(directory: Directory, path: str, bytes_max: int) -> None:
    status = directory.status(path)
    if status is not None and status.st_size > bytes_max:
        with os.fdopen(directory.open_file(path, os.O_WRONLY), "wb") as stream:
            stream.truncate(bytes_max)
