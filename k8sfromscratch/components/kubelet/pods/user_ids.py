"""Keeps the IDs of a pod's user namespace in the file ROOT/pods/UID/userns.

The files are the only state. A restarted kubelet therefore finds the IDs of running pods, and the IDs are free as soon as
the pod's directory is deleted. `core.containers.user_namespaces` selects them.
"""

from pathlib import Path

from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.core.containers.user_namespaces import (
    decode_record,
    encode_record,
    find_allowed_ids,
    select_first_id,
)
from k8sfromscratch.linux.beneath import Directory

RECORD = "userns"
RECORD_BYTES_MAX = 4096
"""A record has about 150 bytes."""


def reserve_user_ids(pods_root: Path, uid: str) -> int:
    """Returns the ID on the node of the pod's user root, and selects it at the first call. Raises ConfigError, OSError.

    It does not wait, so two pods cannot select the same IDs.
    """
    with Directory.at(pods_root, make_mode=0o750) as pods:
        first_id = _read_record(pods, uid)
        if first_id is None:
            used = {found for other in pods.entries() if (found := _read_record(pods, other)) is not None}
            first_id = select_first_id(find_allowed_ids(*machine.read_subordinate_ids()), used, uid)
            with pods.make_directory(uid, 0o750) as pod:
                pod.overwrite_file(RECORD, encode_record(first_id), 0o600)
        return first_id


def _read_record(pods: Directory, uid: str) -> int | None:
    """Returns None without a valid file. A power loss can leave an empty one, but it also ends the pod's sandbox."""
    try:
        return decode_record(pods.read_file(f"{uid}/{RECORD}", RECORD_BYTES_MAX))
    except (FileNotFoundError, NotADirectoryError):
        return None
