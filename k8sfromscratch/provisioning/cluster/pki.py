"""The cluster's certificates: which ones exist, and the files that contain them on the machines.

They are created on the control host. Only root can read the CAs' private keys on the masters, and workers never get
them. The controller manager reads that of `signer-ca` to sign approved certificate requests, and the apiserver accepts
its certificates from clients and kubelets. During a rotation, the CA files contain the old and the new CA.
"""

import base64
import hmac
import json
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Any, Literal

from k8sfromscratch.component_base.tls.pki import certificate_pem
from k8sfromscratch.core.lifecycle.keys import (
    AUTHORITIES,
    CROSS_CERTIFICATES,
    KeySet,
    join_trusted,
    list_encryption_keys,
)
from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL, find_certificate
from k8sfromscratch.core.lifecycle.volume_copies import AGENTS_SECRET, derive_agent_key
from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.machine_tool.layout import API_PORT, ENCRYPTION, PKI
from k8sfromscratch.provisioning.cluster import backup_keys
from k8sfromscratch.provisioning.cluster.key_store import KeyStore
from k8sfromscratch.provisioning.cluster.logins import Login
from k8sfromscratch.provisioning.cluster.user_certificates import ADMINISTRATORS, ensure_host_certificate
from k8sfromscratch.provisioning.files import PRIVATE, PUBLIC, CertificateFile, File, render
from k8sfromscratch.provisioning.model.host_data import HostData, Node
from k8sfromscratch.provisioning.model.settings import ClusterSettings


class Pki:
    """The first use creates missing keys and certificates. The preflight must have checked before that the directory
    belongs to these machines. All methods raise StepFailed.
    """

    def __init__(
        self,
        store: KeyStore,
        data: HostData,
        settings: ClusterSettings,
        nodes: Sequence[Node],
        find_user: Callable[[], str],
    ) -> None:
        self._find_user = find_user
        self._store = store
        self._data = data
        self._settings = settings
        self._nodes = nodes
        self._masters = [node for node in nodes if node.is_master]
        self.lifetime = timedelta(hours=settings.certificate_lifetime_hours)
        """The time for which certificates other than those of CAs are valid."""

    @property
    def keys(self) -> KeySet:
        backups = self._settings.select_backups(is_lab=self._data.is_lab)
        others = {backup_keys.IDENTITY: backup_keys.create_identity} if backups and not backups.recipients else {}
        return self._store.ensure(self._spec, others)

    def authority(self, name: str = "ca") -> File:
        """Returns the certificate of a CA, by default the one with which clients verify the apiserver."""
        return File(f"{PKI}/{name}.crt", self._read_trusted(f"{name}.crt"), PUBLIC)

    def trusted_authorities(self) -> File:
        """Returns the CAs that the apiserver accepts for users and kubelets: the cluster's, and that of signed requests."""
        return File(f"{PKI}/trusted-ca.crt", self._read_trusted("ca.crt") + self._read_trusted("signer-ca.crt"), PUBLIC)

    def signing_authority(self, owner: str) -> list[File]:
        return [File(f"{PKI}/signer-ca.crt", self._read("signer-ca.crt"), PUBLIC), self._key("signer-ca", owner)]

    def service_account_keys(self, owner: str) -> list[File]:
        return [File(f"{PKI}/sa.pub", self._read_trusted("sa.pub"), PUBLIC), self._key("sa", owner)]

    def encryption_configuration(self, owner: str) -> File:
        """Returns the configuration for the encryption of Secrets in etcd. All masters use the same keys."""
        return File(ENCRYPTION, render("encryption.yaml.j2", keys=list_encryption_keys(self.keys.files)), owner=owner)

    def login(self, setting: Literal["registry", "monitoring"]) -> Login:
        """Returns the login for the server of a setting that is on. Its password needs no escapes in a URL."""
        return Login(base64.b64decode(self._read(f"{setting}-password.secret")).hex())

    def hash_secret(self, text: str) -> str:
        """Returns a hash for a public place. Only a holder of the cluster's keys can test guesses of the text with it."""
        return hmac.new(self._read("sa.key").encode(), text.encode(), "sha256").hexdigest()[:16]

    def derive_agent_key(self, node: Node) -> str:
        """Returns the key with which masters command the node's backup agent."""
        return derive_agent_key(self._read(AGENTS_SECRET), node.name, node.address)

    def certificate(self, name: str, owner: str, *, at: str = "") -> list[File]:
        """Returns a certificate and its key as `AT.crt` and `AT.key` in /etc/kubernetes/pki, by default under `name`."""
        chain = self.keys.files.get(CROSS_CERTIFICATES, "") if at == "apiserver" else ""
        text = self._read(f"{name}.crt") + chain
        return [self._build_renewable(name, f"{PKI}/{at or name}.crt", text, PUBLIC), self._key(name, owner, at)]

    def kubeconfig(self, name: str, path: str, server: str, owner: str) -> File:
        """Returns a kubeconfig with the client certificate `name`, for a component of a machine."""
        text = self._render_kubeconfig(name, {self._data.cluster_name: server})
        return self._build_renewable(name, path, text, PRIVATE, owner)

    def administrators_kubeconfig(self) -> File:
        """Returns the kubeconfig for the control host. It has the API address, and with several masters also each of
        them: kubectl does not try other servers itself, but the user can select one with `--context`.

        Its certificate has the name of this control host. The names of its contexts are the same on all hosts.
        """
        name = self._data.cluster_name
        ports = self._data.published_api_ports
        urls = {
            master.name: f"https://127.0.0.1:{ports[master.name]}" if ports else f"https://{master.address}:{API_PORT}"
            for master in self._masters
        }
        clusters = {name: urls[self._masters[0].name] if ports else f"https://{self._data.api_address}:{API_PORT}"}
        if len(self._masters) > 1:
            clusters |= {f"{name}-{master}": url for master, url in urls.items()}
        return File(str(self._data.admin_kubeconfig), self._render_kubeconfig("admin", clusters, self._own_certificate))

    @cached_property
    def _own_certificate(self) -> str:
        file = self._data.admin_kubeconfig
        present = find_certificate(file.read_text(errors="replace")) if file.is_file() else None
        certificate = ensure_host_certificate(self.keys, self._find_user(), present, self.lifetime, datetime.now(UTC))
        return certificate_pem(certificate).decode()

    def build_own_credentials(self) -> dict[str, str]:
        """Returns the fields of a kubeconfig's user for this control host."""
        pems = {"client-certificate-data": self._own_certificate, "client-key-data": self._read("admin.key")}
        return {name: base64.b64encode(pem.encode()).decode() for name, pem in pems.items()}

    def _render_kubeconfig(self, name: str, clusters: Mapping[str, str], certificate: str = "") -> str:
        """`clusters` maps names to URLs of the apiserver. The current context uses the first."""
        return render(
            "kubeconfig.j2",
            clusters=clusters,
            ca=base64.b64encode(self._read_trusted("ca.crt").encode()).decode(),
            user=self._certificates[name]["common_name"],
            certificate=base64.b64encode((certificate or self._read(f"{name}.crt")).encode()).decode(),
            key=base64.b64encode(self._read(f"{name}.key").encode()).decode(),
        )

    def _read(self, file: str) -> str:
        return self.keys.files.get(file) or (self._store.place / file).read_text()

    def _read_trusted(self, file: str) -> str:
        return join_trusted(self.keys.files, file)

    def _key(self, name: str, owner: str, at: str = "") -> File:
        return File(f"{PKI}/{at or name}.key", self._read(f"{name}.key"), owner=owner)

    def _build_renewable(self, name: str, path: str, content: str, mode: str, owner: str = "root") -> File:
        issuer = self.keys.files[f"{self._certificates[name]['authority']}.crt"]
        return CertificateFile(path, content, mode, owner, issuer=issuer, lifetime=self.lifetime)

    @cached_property
    def _spec(self) -> str:
        """All CAs, certificates and keys of the cluster, in the format of `components.pki`."""
        days = self.lifetime / timedelta(days=1)
        dates = {"validity_days": days, "renew_before_days": days * LEFT_AT_RENEWAL}
        has_backups = self._settings.select_backups(is_lab=self._data.is_lab) is not None
        logins = {"registry": self._settings.registry, "monitoring": self._settings.monitoring, "backup": has_backups}
        spec = {
            "authorities": [{"name": name, "common_name": common_name} for name, common_name in AUTHORITIES.items()],
            "certificates": [certificate | dates for certificate in self._certificates.values()],
            "key_pairs": [{"name": "sa", "algorithm": "rsa"}],
            "random_keys": [
                {"name": "encryption"},
                *([{"name": "backup"}] if has_backups else []),
                *({"name": f"{name}-password"} for name, is_on in logins.items() if is_on),
            ],
        }
        return json.dumps(spec, indent=1)

    @cached_property
    def _certificates(self) -> dict[str, dict[str, Any]]:
        data = self._data
        settings = self._settings
        found = [
            # kubeadm does the same. A ClusterRoleBinding grants the administrators' rights, so they can be revoked.
            # Members of system:masters bypass all authorizers.
            _client("admin", "kubernetes-admin", ADMINISTRATORS),
            _client("super-admin", "kubernetes-super-admin", "system:masters"),
            _client("controller-manager", "system:kube-controller-manager"),
            _client("scheduler", "system:kube-scheduler"),
            _client("kube-proxy", "system:kube-proxy"),
            # Not an administrator: a node's status determines the address to which the apiserver sends requests with
            # this certificate.
            _client("apiserver-kubelet-client", "kube-apiserver-kubelet-client"),
            _client("apiserver-etcd-client", "kube-apiserver-etcd-client", authority="etcd/ca"),
            _client("front-proxy-client", "front-proxy-client", authority="front-proxy-ca"),
        ]
        service = "kubernetes.default.svc"
        api_names = ["kubernetes", "kubernetes.default", service, f"{service}.{settings.cluster_domain}"]
        api_names += [data.api_service_address, data.api_address, str(settings.api_virtual_address or "")]
        for master in self._masters:
            member = _server(f"etcd/server-{master.name}", master, master.name, *_LOCAL) | {"authority": "etcd/ca"}
            # Members use the same certificate as servers and as clients.
            found += [member, member | {"name": f"etcd/peer-{master.name}", "usages": ["server", "client"]}]
            found += [
                _server(f"apiserver-{master.name}", master, "kube-apiserver", *_LOCAL, *api_names, *settings.api_names)
            ]
        for node in self._nodes:
            user = f"system:node:{node.name}"
            # With the address, a machine that takes over the name gets another certificate, and the old one can be revoked.
            found.append(_client(f"kubelet-{node.name}", user, "system:nodes") | {"ip_addresses": [node.address]})
            # Not valid for the loopback address: other workers reach the apiservers there, through their balancer.
            found.append(_server(f"kubelet-server-{node.name}", node, user))
        if settings.registry:
            found.append(_server("registry", self._masters[0], "registry", *_LOCAL))
        return {certificate["name"]: certificate for certificate in found}


_LOCAL = ("localhost", "127.0.0.1")


def _client(name: str, user: str, *groups: str, authority: str = "ca") -> dict[str, Any]:
    return {"name": name, "authority": authority, "common_name": user, "organizations": groups, "usages": ["client"]}


def _server(name: str, node: Node, common_name: str, *more: str) -> dict[str, Any]:
    """The certificate is valid for the node, and for the names and addresses in `more`."""
    local = [host for host in more if host in _LOCAL]
    others = [host for host in more if host not in _LOCAL]
    hosts = [*filter(None, dict.fromkeys((*local, node.name, node.dns_name, node.address, *node.ips, *others)))]
    return {
        "name": name,
        "authority": "ca",
        "common_name": common_name,
        "dns_names": [host for host in hosts if not is_ip(host)],
        "ip_addresses": sorted(filter(is_ip, hosts)),
        "usages": ["server"],
    }
