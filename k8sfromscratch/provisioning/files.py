"""The files that a deployment writes: their desired state, their templates, and the command that writes them.

A round trip takes longer than most commands, and SFTP needs five for each file. Therefore files are sent as a tar
archive on the command's standard input. This also protects private keys: each process of the machine can read the
arguments of a command, and a file from SFTP is readable until its mode is changed.
"""

import hashlib
import io
import posixpath
import re
import shlex
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.core.lifecycle import renewal
from k8sfromscratch.machine_tool.layout import SERVICE_PATH, SYSTEM
from k8sfromscratch.provisioning.paths import PACKAGE

FRESH = ".new"
PRIVATE = "600"
PUBLIC = "644"


@dataclass(frozen=True)
class File:
    """Desired state of a file. `mode` is octal text without a leading zero ("640"), as `stat` prints it.

    Only its owner can read a file, unless it is declared `PUBLIC`. The group has the owner's name.
    """

    path: str
    content: str
    mode: str = PRIVATE
    owner: str = "root"
    has_secrets: bool = True
    """If false, `--diff` shows the lines of a private file. It always shows those of a public one."""

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.content.encode()).hexdigest()

    @property
    def version(self) -> str:
        """A hash that changes if the services that read the file must restart."""
        return self.sha256

    def write_on_control_host(self) -> None:
        """Replaces the file atomically. Raises OSError."""
        pki.write(Path(self.path), self.content.encode(), int(self.mode, 8))


@dataclass(frozen=True)
class CertificateFile(File):
    """A certificate in PEM format, or a kubeconfig with one, that the machine renews by itself (`components.pki.renewal`).

    A deployment keeps a renewed certificate, and a renewal restarts no service. `issuer` is the CA in PEM format.
    """

    issuer: str = ""
    lifetime: timedelta = timedelta(days=365)

    @property
    def version(self) -> str:
        return renewal.hash_without_dates(self.content)

    def keep_renewed(self, present: str, now: datetime) -> str:
        """Returns the content with the certificate in the text `present`, if that is a renewal and does not expire soon."""
        found, issued, issuer = map(renewal.find_certificate, (present, self.content, self.issuer))
        if not (found and issued and issuer and renewal.is_renewal(found, issued, issuer)):
            return self.content
        is_due = renewal.is_due(found, issuer, self.lifetime, now)
        return self.content if is_due else renewal.replace_certificate(self.content, found)


def build_write_commands(files: Sequence[File]) -> list[str]:
    """Returns the commands that write the files of `archive` from the standard input.

    A new file is written next to its destination and then renamed, so that no program reads an incomplete file.
    """
    if not files:
        return []
    # If the owner does not exist on the machine, tar would use root, so this is checked first.
    owners = sorted({file.owner for file in files} - {"root"})
    return [
        *(f"id {shlex.quote(owner)} >/dev/null" for owner in owners),
        f"mkdir -p {shlex.join(sorted({posixpath.dirname(file.path) for file in files}))}",
        # tar applies the mode and owner in the archive and the current time. A file never has wider permissions than
        # its mode.
        "tar --extract --absolute-names --preserve-permissions --same-owner --touch --file -",
        f'for file in {shlex.join(file.path for file in files)}; do mv --force "$file{FRESH}" "$file" || exit 1; done',
    ]


def archive(files: Sequence[File]) -> str:
    """Returns a tar archive as text, because pyinfra sends text. This works because our files and tar's headers are
    valid UTF-8.
    """
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for file in files:
            content = file.content.encode()
            entry = tarfile.TarInfo(file.path + FRESH)
            entry.size = len(content)
            entry.mode = int(file.mode, 8)
            entry.uname = file.owner
            entry.gname = file.owner
            tar.addfile(entry, io.BytesIO(content))
    return stream.getvalue().decode()


def quote_for_systemd(word: str) -> str:
    """Returns the text of an argument in `ExecStart`, from which systemd reads exactly `word` (systemd.service(5)).

    The word must not contain a line break.
    """
    word = word.replace("%", "%%").replace("$", "$$")
    if re.fullmatch(r"""[^\s"'\\;]+""", word):
        return word
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"') + '"'


def quote_for_yaml(name: str) -> str:
    """Returns a lowercase name, with quotes if YAML could read a number or a constant, such as `2024` or `no`."""
    return f'"{name}"' if re.fullmatch(r"y|n|yes|no|on|off|true|false|null|[-0-9][-0-9a-fox]*", name) else name


TEMPLATES = Environment(
    loader=FileSystemLoader(PACKAGE / "templates"),
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    keep_trailing_newline=True,
    auto_reload=False,
)
TEMPLATES.globals |= {"SERVICE_PATH": SERVICE_PATH, "SYSTEM": SYSTEM}
TEMPLATES.filters |= {"systemd_word": quote_for_systemd, "yaml_name": quote_for_yaml}


def render(template: str, **values: Any) -> str:
    """Renders a template in `templates/`. Raises an error if a variable of the template is missing."""
    return TEMPLATES.get_template(template).render(**values)
