"""What a control host remembers about itself for one cluster: its name, and the deployment that its file is based on.

The file lies beside the directory of the keys, and not in it, because all control hosts share the keys.
"""

import getpass
import json
import os
import re
import socket
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.sections.users import NAME_LENGTH_MAX, check_user_name
from k8sfromscratch.provisioning.permissions import write_private

USER_VARIABLE = "KFS_USER"
FORMAT = 1
_NUMBER_LENGTH = 5
"""Room for the number that distinguishes control hosts with the same default name."""


@dataclass(frozen=True)
class HostRecord:
    user: str = ""
    bases: tuple[str, ...] = ()
    """The digest of the inputs that this host has last deployed, or has found deployed. There are two while it records one."""


def _locate(data: HostData) -> Path:
    return data.pki_directory.with_name(f"{data.pki_directory.name}.host.json")


def read_host_record(data: HostData) -> HostRecord:
    """Raises StepFailed."""
    try:
        found = json.loads(_locate(data).read_text())
        return HostRecord(str(found["user"]), tuple(found["bases"]))
    except (FileNotFoundError, NotADirectoryError):
        return HostRecord()
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise StepFailed(f"{_locate(data)} cannot be read ({error}): delete it", code=Code.STATE_DAMAGED) from error


def update_host_record(data: HostData, **fields: Any) -> None:
    """Raises StepFailed and OSError."""
    record = read_host_record(data)
    if (changed := replace(record, **fields)) != record:
        write_private(_locate(data), json.dumps({"format": FORMAT, **asdict(changed)}))


def find_own_name(data: HostData) -> str:
    """Returns the name that the user has chosen, now or earlier, or "". Raises StepFailed."""
    if not (name := os.environ.get(USER_VARIABLE)):
        return read_host_record(data).user
    try:
        return check_user_name(name)
    except ValueError as error:
        raise StepFailed(f"{USER_VARIABLE}: {error}", code=Code.INVALID_ARGUMENTS) from error


def find_login() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # a container's user may have no name
        return str(os.getuid())


def build_default_name() -> str:
    """Returns `LOGIN@HOST`. After sudo, it has the login of the person."""
    name = f"{os.environ.get('SUDO_USER') or find_login()}@{socket.gethostname().partition('.')[0]}"
    return re.sub(r"[^-A-Za-z0-9._@]", "-", name)[: NAME_LENGTH_MAX - _NUMBER_LENGTH]
