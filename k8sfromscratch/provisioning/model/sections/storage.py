"""Settings for the cluster's data: scheduled backups, shared storage, and an external etcd cluster."""

import hashlib
import posixpath
import re
import ssl
from pathlib import Path
from typing import Annotated, Self

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, field_validator, model_validator

from k8sfromscratch.components.etcd.initial import check_url
from k8sfromscratch.machine_tool.layout import NFS_MOUNTS
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.sections.credentials import SECRET, URL, Url, hide_password
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, LocalPath, Section, is_stored, parse_yaml
from k8sfromscratch.provisioning.paths import refuse_variable
from k8sfromscratch.volume_store.shared import Source

DIRECTORY = "/var/backups/k8sfromscratch"
_UNSUITABLE = ("/tmp/", "/var/tmp/", "/run/", "/etc/", "/usr/", "/boot/", "/var/lib/etcd/", "/var/lib/k8sfromscratch/")
"""The service cannot write there, or the files would be deleted with it or with the cluster."""


class S3(Section):
    """Access to a bucket."""

    endpoint: Annotated[str, Field(pattern=r"^(https?://[^\s@/]+/?)?$"), URL] = Field(
        "", description="URL of the service; by default Amazon's"
    )
    region: str = Field("us-east-1", pattern=r"^[\w-]+$", description="region of the bucket")
    credentials_file: LocalPath | None = Field(
        None, description="file with aws_access_key_id and aws_secret_access_key; by default the machine's role"
    )
    ca_file: LocalPath | None = Field(None, description="CA of the service, if the system does not trust it")

    @field_validator("credentials_file")
    @classmethod
    def _check_credentials(cls, path: str | None) -> str | None:
        """A job that only plans needs no key of an encrypted file."""
        if path and not sops.is_encrypted(Path(path)):
            _read_credentials(path)
        return path


def open_credentials(path: str) -> str:
    """Returns the plain text of a `credentials_file`. Raises ProvisioningError if it is not valid."""
    try:
        return _read_credentials(path)
    except ValueError as error:
        raise SpecError(f"backups.s3.credentials_file: {error}", code=Code.INVALID_SETTING) from None


def _read_credentials(path: str) -> str:
    from k8sfromscratch.components.backup.errors import BackupError  # few clusters need these
    from k8sfromscratch.components.backup.stores import parse_credentials

    try:
        parse_credentials(text := sops.read_text(path), path)
    except (BackupError, OSError) as error:
        raise ValueError(str(error)) from error
    return text


def _check_recipient(text: str) -> str:
    """Drops the comment of a key of SSH."""
    from k8sfromscratch.components.backup.archive import parse_recipient

    parse_recipient(key := " ".join(text.split()[:2]))
    return key


Recipient = Annotated[str, AfterValidator(_check_recipient)]


class Backups(Section):
    """Scheduled backups of the objects, the keys and the local volumes."""

    enabled: bool = Field(True, description="false turns scheduled backups off; `backups: false` does the same")
    recipients: Annotated[list[Recipient], FROM_COMMAS, SECRET] = Field(
        [], description="public keys of age or SSH; by default the first deployment creates a key"
    )
    schedule: str = Field("hourly", pattern=r"^[\w*][\w *:,./~+-]*$", description="times, as in systemd's OnCalendar")
    keep: int = Field(24, ge=1, description="number of the newest backups that each master keeps")
    keep_daily: int = Field(7, ge=0, description="number of earlier days whose last backup it also keeps")
    destination: Url = Field(
        "", description=f"directory on the masters, or s3://BUCKET/PREFIX; by default {DIRECTORY} on any machine"
    )
    s3: S3 = Field(default_factory=S3, description="access to the bucket")

    @property
    def place(self) -> str:
        return self.destination or DIRECTORY

    @property
    def is_bucket(self) -> bool:
        return self.destination.startswith("s3://")

    @model_validator(mode="after")
    def _check_destination(self, info: ValidationInfo) -> Self:
        if not is_stored(info):
            refuse_variable(self.destination)
        if re.fullmatch(r"s3://[a-z0-9][a-z0-9.-]+(/[\w.=-]+)*/?", self.destination):
            return self
        if not re.fullmatch(r"(/[^/\n]+)+/?", self.place):
            raise ValueError(
                f"destination {hide_password(self.destination)!r} must be an absolute path, or s3://BUCKET/PREFIX"
            )
        if f"{self.destination}/".startswith(_UNSUITABLE):
            raise ValueError(
                f"destination {self.destination} cannot keep backups: choose one such as /var/backups/NAME"
            )
        if self.s3 != S3():
            raise ValueError("`s3` needs a destination s3://BUCKET/PREFIX")
        return self


FROM_SWITCH = BeforeValidator(
    lambda value: {"enabled": value} if isinstance(value, bool) else value, json_schema_input_type=Backups | bool | None
)
"""Lets `true` and `false` stand for the section."""


_EXPORT = re.compile(r"(?:(?P<name>\w[\w.-]*):|\[(?P<address>[0-9a-fA-F:]+)\]:)?(?P<path>/.*)", re.ASCII)
_UNSAFE_OPTIONS = ("soft", "softerr", "ro")


class SharedStorage(Section):
    """The storage of the class `shared`."""

    path: str = Field(
        description="NFS export as SERVER:/PATH, or a directory that is one file system on all machines, such as CephFS"
    )
    mount_options: Annotated[list[Annotated[str, Field(pattern=r"^[\w=.:-]+$")]], FROM_COMMAS] = Field(
        [], description="options of the NFS mount, such as `nconnect=4`"
    )

    @model_validator(mode="after")
    def _check(self) -> Self:
        match = _EXPORT.fullmatch(self.path)
        if not match or not self.path.isprintable() or match["path"].startswith("//"):
            raise ValueError(f"{hide_password(self.path)!r} must be SERVER:/PATH, or an absolute path")
        refuse_variable(self.path)
        source = self.source
        if not source.server and (source.path == "/" or f"{source.path}/".startswith(_UNSUITABLE)):
            raise ValueError(f"{source.path} cannot keep volumes: mount the file system at a path such as /mnt/NAME")
        if self.mount_options and not source.server:
            raise ValueError("mount_options need an NFS export, because you mount a directory yourself")
        if unsafe := [option for option in self.mount_options if option in _UNSAFE_OPTIONS]:
            raise ValueError(f"remove the mount option {unsafe[0]}, with which writes fail or are lost")
        return self

    @property
    def source(self) -> Source:
        """Each export and each set of options has its own mount point, so a change never affects a running pod."""
        match = _EXPORT.fullmatch(self.path)
        assert match is not None
        path = posixpath.normpath(match["path"])
        if not (server := match["name"] or match["address"]):
            return Source(path, path)
        digest = hashlib.sha256(repr((server, path, self.mount_options)).encode()).hexdigest()[:12]
        return Source(f"{NFS_MOUNTS}/{digest}", path, server, tuple(self.mount_options))


def _read_shared_storage(value: object) -> object:
    """A text is the `path`, unless it is the YAML of a variable. An IPv6 address in brackets is no valid YAML."""
    if not isinstance(value, str):
        return value
    return parse_yaml(value) if value.lstrip().startswith("{") else {"path": value.strip()} if value else None


FROM_EXPORT = BeforeValidator(_read_shared_storage, json_schema_input_type=SharedStorage | str | None)


class ExternalEtcd(Section):
    """An etcd cluster that the user runs. The names follow kubeadm's `etcd.external`."""

    endpoints: Annotated[list[Url], FROM_COMMAS] = Field(min_length=1, description="client URLs of the members")
    ca_file: LocalPath | None = Field(None, description="CA of the members' certificates")
    cert_file: LocalPath | None = Field(None, description="client certificate of the apiservers")
    key_file: LocalPath | None = Field(None, description="key of `cert_file`")

    @model_validator(mode="after")
    def _check(self) -> Self:
        if any("@" in url and "://" not in url for url in self.endpoints):
            raise ValueError("each endpoint must have the form http://host:port or https://host:port")
        schemes = {check_url(url).partition(":")[0] for url in self.endpoints}
        if len(schemes) > 1:
            raise ValueError("all endpoints must be https, or none")
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError("cert_file and key_file belong together")
        if schemes == {"http"} and (self.ca_file or self.cert_file):
            raise ValueError("certificates need endpoints with https")
        if schemes == {"https"} and not self.ca_file:
            raise ValueError("endpoints with https need ca_file")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            if self.ca_file:
                context.load_verify_locations(self.ca_file)
            if self.cert_file and not sops.is_encrypted(Path(str(self.key_file))):  # the deployment tries that one
                context.load_cert_chain(self.cert_file, self.key_file, password="")
        except OSError as error:
            raise ValueError(
                f"the files must contain a CA, a certificate and its key in PEM, without a passphrase ({error.strerror})"
            ) from error
        return self
