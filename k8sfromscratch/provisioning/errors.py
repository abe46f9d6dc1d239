"""Exceptions of deployments and of the lab. Each message states what is wrong and how to correct it.

ProvisioningError
├── SpecError       the configuration is invalid; the message names the field
│   ├── RangeInUse      another network of this host overlaps an address range of the lab
│   └── InputUnavailable    an extended file, an encrypted file or Terraform's output cannot be used
├── MissingTool     this host lacks a program or a privilege; the message states what to install or do
├── CommandFailed   a program failed; the message contains its command line and its error output
├── NotReady        a machine did not start in time
└── StepFailed      a step of a deployment has failed or is not safe; this ends the run on all machines
    └── Unreachable     no connection to a machine is possible
"""

import errno
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.codes import Code, find_codes

FULL = (errno.ENOSPC, errno.EDQUOT)
FORBIDDEN = (errno.EACCES, errno.EPERM)
_CREDENTIALS = re.compile(r"(https?://|://[^/\s:@]*:)[^/\s]+(?=@)")
"""In a URL. With HTTP, the user's name can be a token."""


class ProvisioningError(Exception):
    """Base class. `str()` of each exception is the complete message for the user.

    An error that a user or a test must distinguish from others gets a `code`, which becomes part of the message.
    """

    def __init__(self, message: str, *, code: Code | None = None) -> None:
        message = _CREDENTIALS.sub(r"\1(hidden)", decrypted.hide(message))
        super().__init__(code.mark(message) if code else message)

    @property
    def codes(self) -> list[Code]:
        """Its own code, and those of the problems and errors that its message contains."""
        return find_codes(str(self))


class SpecError(ProvisioningError):
    pass


class RangeInUse(SpecError):
    def __init__(self, overlap: str, remedy: str) -> None:
        super().__init__(f"{overlap}; {remedy}")
        self.overlap = overlap


class InputUnavailable(SpecError):
    pass


class MissingTool(ProvisioningError):
    pass


class CommandFailed(ProvisioningError):
    pass


class NotReady(ProvisioningError):
    pass


class StepFailed(ProvisioningError):
    pass


class Unreachable(StepFailed):
    def __init__(self, machine: str, reason: str) -> None:
        super().__init__(f"{machine}: {reason}", code=Code.UNREACHABLE)
        self.machine = machine
        self.reason = reason


def describe_os_error(error: OSError, where: Path) -> str:
    """Returns a message that explains how to correct a full disk or a missing permission. `where` is used if the error
    names no file. Raises all other errors, because they are our bugs.
    """
    if error.errno in FULL:
        remedy = "free some space there (`df -h`), then run the command again to continue"
    elif error.errno in FORBIDDEN:
        remedy = "it belongs to another user: run the command as the user who started the lab, or with sudo"
    else:
        raise error
    return f"this host: {error.filename or where}: {error.strerror}: {remedy}"


@contextmanager
def converting_file_errors() -> Iterator[None]:
    """Converts the errors of this host's files, which may be temporary ones, to ProvisioningError."""
    try:
        yield
    except OSError as error:
        remedy = ": free some space, or set TMPDIR to a larger disk" if error.errno in FULL else ""
        raise ProvisioningError(
            f"this host: {error.filename or 'a file'}: {error.strerror or error}{remedy}"
        ) from error
