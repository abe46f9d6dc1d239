"""Specification of a cluster's certificates and keys, for `python -m k8sfromscratch.components.pki ensure`.

`name` is a path in the directory without suffix. For example, `etcd/server` stands for `etcd/server.crt` and
`etcd/server.key`.

    {"authorities":  [{"name": "ca", "common_name": "kubernetes-ca"}],
     "certificates": [{"name": "apiserver", "authority": "ca", "common_name": "kube-apiserver", "usages": ["server"],
                       "dns_names": ["kubernetes", "kubernetes.default.svc"], "ip_addresses": ["10.96.0.1"]},
                      {"name": "admin", "authority": "ca", "common_name": "kubernetes-admin",
                       "organizations": ["system:masters"]}],
     "key_pairs":    [{"name": "sa", "algorithm": "rsa"}],
     "random_keys":  [{"name": "encryption"}]}
"""

import ipaddress
import re
from typing import Annotated, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, StringConstraints, field_validator, model_validator

from k8sfromscratch.component_base.flags import Duration, Flags, flag
from k8sfromscratch.core.lifecycle.rotation import Condition

AUTHORITY_DAYS = 3650

Name = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9_][A-Za-z0-9._:-]*(/[A-Za-z0-9_][A-Za-z0-9._:-]*)*$")]
_DNS_NAME = re.compile(r"(\*\.)?[a-z0-9_]([-a-z0-9_]*[a-z0-9])?(\.[a-z0-9_]([-a-z0-9_]*[a-z0-9])?)*\.?", re.IGNORECASE)


class PkiFlags(Flags):
    """Creates and renews the certificates and keys in a specification.

    Valid ones do not change. Prints the changes as JSON.
    """

    dir: str = flag(description="directory of the certificates and keys; created if it does not exist")
    spec: str = flag(description="JSON file with the specification")
    dry_run: bool = flag(False, description="only print what would change")


class RenewFlags(Flags):
    """Renews the certificates of this machine that have less than a third of their lifetime left."""

    node_name: str = flag(description="name of this machine's Node")
    dir: str = flag("/etc/kubernetes", description="directory of the kubeconfigs, with the certificates in pki/")
    lifetime: Duration = flag(365 * 24 * 3600.0, gt=0, description="time for which a renewed certificate is valid")
    interval: Duration = flag(3600.0, gt=0, description="time between two runs on the masters")


class _Model(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class Expectation(_Model):
    """Input of `python -m k8sfromscratch.components.pki check`. It contains only public halves of the new keys."""

    conditions: tuple[Condition, ...]
    node_name: str = ""
    """The node to check. If empty, a master checks the objects of the cluster."""
    machines: tuple[str, ...] = ()
    within_s: float = 0
    authority: str = ""
    front_proxy_authority: str = ""
    client_authorities: str = ""
    token_key: str = ""
    encryption_key_name: str = ""


class AuthoritySpec(_Model):
    """A certificate authority."""

    name: Name
    common_name: str = Field(min_length=1, max_length=64)
    algorithm: Literal["ec", "rsa"] = "ec"
    validity_days: int = Field(AUTHORITY_DAYS, ge=1)
    renew_before_days: int = Field(180, ge=0)


class CertificateSpec(_Model):
    """A certificate. In a client certificate, the common name is the user, and the organizations are the groups."""

    name: Name
    authority: Name
    common_name: str = Field(min_length=1, max_length=64)
    organizations: tuple[str, ...] = ()
    dns_names: tuple[str, ...] = ()
    ip_addresses: tuple[str, ...] = ()
    usages: tuple[Literal["server", "client"], ...] = ("client",)
    algorithm: Literal["ec", "rsa"] = "ec"
    validity_days: float = Field(365, gt=0)
    renew_before_days: float = Field(30, ge=0)

    @field_validator("ip_addresses")
    @classmethod
    def _addresses(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(str(ipaddress.ip_address(text)) for text in value)

    @field_validator("dns_names")
    @classmethod
    def _names(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        for text in value:
            if not _DNS_NAME.fullmatch(text):
                raise ValueError(f"{text!r} is not a DNS name")
        return value


class KeyPairSpec(_Model):
    """A key without a certificate: `<name>.key` signs service account tokens, `<name>.pub` verifies them."""

    name: Name
    algorithm: Literal["ec", "rsa"] = "rsa"


class RandomKeySpec(_Model):
    """A symmetric key: `<name>.secret` contains random bytes in base64."""

    name: Name
    length_bytes: int = Field(32, ge=16)


class PkiSpec(_Model):
    """All certificates and keys of a cluster."""

    authorities: tuple[AuthoritySpec, ...] = ()
    certificates: tuple[CertificateSpec, ...] = ()
    key_pairs: tuple[KeyPairSpec, ...] = ()
    random_keys: tuple[RandomKeySpec, ...] = ()

    @model_validator(mode="after")
    def _coherent(self) -> Self:
        names = (
            [a.name for a in self.authorities]
            + [c.name for c in self.certificates]
            + [k.name for k in self.key_pairs]
            + [r.name for r in self.random_keys]
        )
        twice = sorted({name for name in names if names.count(name) > 1})
        if twice:
            raise ValueError(f"listed twice: {', '.join(twice)}")
        known = {authority.name for authority in self.authorities}
        for certificate in self.certificates:
            if certificate.authority not in known:
                raise ValueError(
                    f"certificate {certificate.name!r} names an authority that is not listed: {certificate.authority!r}"
                )
        return self
