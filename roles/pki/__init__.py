"""Role for the cluster's certificates. They are created on the control host, which is the machine that runs pyinfra.

Each deployment checks them, and copies them to the machines that need them.

`build_pki_spec` lists them. `components.pki` creates missing and renews expiring certificates in
the directory `pki_directory` of the inventory's data. It does not change other files, so machines only see real
changes. Only root can read the CAs' private keys on the masters (`copies`), and workers never get them. The controller
manager reads that of `signer-ca` to sign approved certificate requests, and the apiserver accepts its certificates from
clients and kubelets. Other roles call `certificate` and `kubeconfig`. During a rotation, the CA files contain
the old and the new CA. The preflight has checked before that the directory belongs to these machines.
"""

import base64
import json
from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any

from pyinfra.context import host

from k8sfromscratch.core.lifecycle.key_format import convert_key
from k8sfromscratch.core.lifecycle.keys import (
    AUTHORITIES,
    CROSS_CERTIFICATES,
    SPEC,
    KeySet,
    join_trusted,
    list_encryption_keys,
)
from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL
from k8sfromscratch.provisioning.cluster.sections.addresses import is_ip
from k8sfromscratch.roles.lib.cluster import API_PORT, Node, get_setting, masters, nodes, select_apiserver_url
from k8sfromscratch.roles.lib.commands import PUBLIC, File
from k8sfromscratch.roles.lib.files import files, render
from k8sfromscratch.roles.lib.renewed import CertificateFile
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.settings import read_setting
from k8sfromscratch.roles.pki.copies import build_copy
from k8sfromscratch.roles.pki.directory import ensure_keys, locate

REMOTE = "/etc/kubernetes/pki"
ENCRYPTION_CONFIGURATION = "/etc/kubernetes/encryption.yaml"
ADMINISTRATORS = "kubeadm:cluster-admins"
"""Group that `templates/manifests/administrators.yaml.j2` binds to the role cluster-admin."""


@role(
    "PKI",
    data_defaults=select_defaults(
        "api_names",
        "api_virtual_address",
        "admin_kubeconfig",
        "api_address",
        "api_service_address",
        "certificate_lifetime_hours",
        "cluster_domain",
        "cluster_name",
        "pki_directory",
        "registry",
    ),
)
def pki() -> None:
    """Creates and renews the certificates, and installs the cluster's CA. Call it on all machines, after `base`."""
    copies = [build_copy(get_keys())] if "masters" in host.groups else []
    files(name="The cluster's authority", wanted=[*copies, authority()])


def authority() -> File:
    """Returns the CA certificate that clients use to verify the apiserver."""
    return File(f"{REMOTE}/ca.crt", _read_trusted("ca.crt"), mode=PUBLIC)


def trusted_authorities() -> File:
    """Returns the CA certificates that the apiserver accepts for users and kubelets: the cluster's CA, and the CA for
    signed requests.
    """
    return File(f"{REMOTE}/trusted-ca.crt", _read_trusted("ca.crt") + _read_trusted("signer-ca.crt"), mode=PUBLIC)


def signing_authority(owner: str) -> list[File]:
    return [
        File(f"{REMOTE}/signer-ca.crt", _read_pki_file("signer-ca.crt"), mode=PUBLIC),
        File(f"{REMOTE}/signer-ca.key", _read_pki_file("signer-ca.key"), owner=owner, group=owner),
    ]


def certificate(name: str, at: str, owner: str, *, authority: str | None = None) -> list[File]:
    """Returns a certificate and its key as `AT.crt` and `AT.key` below /etc/kubernetes/pki. Only the owner can read the
    key.
    """
    chain = get_keys().files.get(CROSS_CERTIFICATES, "") if at == "apiserver" else ""
    found = [
        _build_renewable(name, f"{REMOTE}/{at}.crt", _read_pki_file(f"{name}.crt") + chain, mode=PUBLIC),
        File(f"{REMOTE}/{at}.key", _read_pki_file(f"{name}.key"), owner=owner, group=owner),
    ]
    return (
        found
        if authority is None
        else [File(f"{REMOTE}/{authority}.crt", _read_trusted(f"{authority}.crt"), mode=PUBLIC), *found]
    )


def service_account_keys(owner: str) -> list[File]:
    return [
        File(f"{REMOTE}/sa.pub", _read_trusted("sa.pub"), mode=PUBLIC),
        File(f"{REMOTE}/sa.key", _read_pki_file("sa.key"), owner=owner, group=owner),
    ]


def encryption_configuration(owner: str) -> File:
    """Returns the configuration for the encryption of Secrets in etcd. All masters use the same keys."""
    content = render("encryption.yaml.j2", keys=list_encryption_keys(get_keys().files))
    return File(ENCRYPTION_CONFIGURATION, content, owner=owner, group=owner)


def kubeconfig(name: str, *, user: str, at: str, owner: str = "root") -> File:
    """Returns a kubeconfig with the client certificate `name`, for a component on this machine."""
    content = _kubeconfig(name, user, {host.data.cluster_name: select_apiserver_url()})
    return _build_renewable(name, at, content, owner=owner, group=owner)


def administrators_kubeconfig() -> File:
    """Returns the administrator's kubeconfig on the control host."""
    text = _kubeconfig("admin", "kubernetes-admin", _administrators_clusters())
    return File(host.data.admin_kubeconfig, text)


def _administrators_clusters() -> dict[str, str]:
    """Returns the clusters of the administrator's kubeconfig: the API address, and with several masters also each
    master. kubectl does not try other servers itself, but the user can select one with `--context`.
    """
    name = host.data.cluster_name
    found = {name: f"https://{host.data.api_address}:{API_PORT}"}
    urls = {master.name: f"https://{master.address}:{API_PORT}" for master in masters()}
    if ports := getattr(host.data, "published_api_ports", None):
        # The control host reaches the masters only through ports of its loopback address.
        urls = {master: f"https://127.0.0.1:{ports[master]}" for master in urls}
        found = {name: urls[masters()[0].name]}
    if len(masters()) > 1:
        found |= {f"{name}-{master}": url for master, url in urls.items()}
    return found


def _kubeconfig(name: str, user: str, clusters: Mapping[str, str]) -> str:
    """Renders a kubeconfig. `clusters` maps names to URLs of the apiserver. The current context uses the first."""
    return render(
        "kubeconfig.j2",
        clusters=clusters,
        ca=base64.b64encode(_read_trusted("ca.crt").encode()).decode(),
        user=user,
        certificate=base64.b64encode(_read_pki_file(f"{name}.crt").encode()).decode(),
        key=base64.b64encode(convert_key(_read_pki_file(f"{name}.key").encode())).decode(),
    )


def build_pki_spec() -> dict[str, Any]:
    """Returns all CAs, certificates and keys of the cluster, in the format of the pki component."""
    certificates: list[dict[str, Any]] = [
        # kubeadm does the same. A ClusterRoleBinding grants the administrators' rights, so they can be revoked. Members
        # of system:masters bypass all authorizers.
        _client("admin", "kubernetes-admin", ADMINISTRATORS),
        _client("super-admin", "kubernetes-super-admin", "system:masters"),
        _client("controller-manager", "system:kube-controller-manager"),
        _client("scheduler", "system:kube-scheduler"),
        _client("kube-proxy", "system:kube-proxy"),
        # Not an administrator: a node's status determines the address to which the apiserver sends requests with this
        # certificate.
        _client("apiserver-kubelet-client", "kube-apiserver-kubelet-client"),
        _client("apiserver-etcd-client", "kube-apiserver-etcd-client", authority="etcd/ca"),
        _client("front-proxy-client", "front-proxy-client", authority="front-proxy-ca"),
    ]
    api_names = [*filter(None, (host.data.api_address, get_setting("api_virtual_address"), *read_setting("api_names")))]
    for master in masters():
        certificates.append(_server(f"etcd/server-{master.name}", master, common_name=master.name, authority="etcd/ca"))
        # Members use the same certificate as servers and as clients.
        certificates.append(
            _server(
                f"etcd/peer-{master.name}",
                master,
                common_name=master.name,
                authority="etcd/ca",
                usages=["server", "client"],
            )
        )
        domain = host.data.cluster_domain
        certificates.append(
            _server(
                f"apiserver-{master.name}",
                master,
                common_name="kube-apiserver",
                dns_names=[
                    "kubernetes",
                    "kubernetes.default",
                    "kubernetes.default.svc",
                    f"kubernetes.default.svc.{domain}",
                    *(name for name in api_names if not is_ip(name)),
                ],
                ip_addresses=[host.data.api_service_address, *filter(is_ip, api_names)],
            )
        )
    for node in nodes():
        # With the address, a machine that takes over the name gets another certificate, and the old one can be revoked.
        client = _client(f"kubelet-{node.name}", f"system:node:{node.name}", "system:nodes")
        certificates.append(client | {"ip_addresses": [node.address]})
        # Not valid for the loopback address: other workers reach the apiservers there, through their balancer.
        user = f"system:node:{node.name}"
        certificates.append(_server(f"kubelet-server-{node.name}", node, common_name=user, is_local=False))
    if get_setting("registry"):
        certificates.append(_server("registry", masters()[0], common_name="registry"))
    days = get_lifetime() / timedelta(days=1)
    dates = {"validity_days": days, "renew_before_days": days * LEFT_AT_RENEWAL}
    return {
        "authorities": [{"name": name, "common_name": common_name} for name, common_name in AUTHORITIES.items()],
        "certificates": [each | dates for each in certificates],
        "key_pairs": [{"name": "sa", "algorithm": "rsa"}],
        "random_keys": [{"name": "encryption"}],
    }


def _client(name: str, user: str, *groups: str, authority: str = "ca") -> dict[str, Any]:
    return {
        "name": name,
        "authority": authority,
        "common_name": user,
        "organizations": list(groups),
        "usages": ["client"],
    }


def _server(
    name: str, node: Node, *, common_name: str, authority: str = "ca", is_local: bool = True, **more: Any
) -> dict[str, Any]:
    """With `is_local`, the certificate is also valid for the machine's loopback address."""
    local_names, local_addresses = (["localhost"], ["127.0.0.1"]) if is_local else ([], [])
    names = [*filter(None, dict.fromkeys([*local_names, node.name, node.dns_name, *more.pop("dns_names", [])]))]
    addresses = sorted({*local_addresses, node.address, *node.ips, *more.pop("ip_addresses", [])})
    return {
        "name": name,
        "authority": authority,
        "common_name": common_name,
        "dns_names": names,
        "ip_addresses": addresses,
        "usages": ["server"],
        **more,
    }


def get_lifetime() -> timedelta:
    """Returns the time for which certificates other than those of CAs are valid."""
    return timedelta(hours=get_setting("certificate_lifetime_hours"))


def get_keys() -> KeySet:
    """Returns the keys that this run deploys. The first call creates missing keys and certificates."""
    return ensure_keys(host.data.pki_directory, _dump_spec())


def _dump_spec() -> str:
    """Builds the specification once for each host, because it reads the data of all hosts."""
    if getattr(host.data, "pki_spec", None) is None:
        host.data.pki_spec = json.dumps(build_pki_spec(), indent=1)
    return str(host.data.pki_spec)


def _read_pki_file(file: str) -> str:
    get_keys()
    return (locate(host.data.pki_directory) / file).read_text()


def _read_trusted(file: str) -> str:
    return join_trusted(get_keys().files, file)


def _build_renewable(name: str, path: str, content: str, **attributes: Any) -> File:
    """Returns a file that contains the certificate `name`."""
    (authority,) = [each["authority"] for each in json.loads(_dump_spec())["certificates"] if each["name"] == name]
    issuer = get_keys().files[f"{authority}.crt"]
    return CertificateFile(path, content, issuer=issuer, lifetime=get_lifetime(), **attributes)


def read_last_deployment(directory: Path) -> tuple[frozenset[str], dict[str, frozenset[str]]]:
    """Returns the names of the masters, and the addresses of all nodes by name, that the certificates in the directory
    were last created for. Both are empty if that is unknown. Raises OSError.
    """
    try:
        certificates = json.loads((directory / SPEC).read_text())["certificates"]
    except (FileNotFoundError, ValueError):  # an interrupted run of an earlier release can leave half a file
        return frozenset(), {}

    def list_addresses(prefix: str) -> dict[str, frozenset[str]]:
        return {
            each["name"].removeprefix(prefix): frozenset(each["ip_addresses"]) - {"127.0.0.1"}
            for each in certificates
            if each["name"].startswith(prefix) and "ip_addresses" in each
        }

    return frozenset(list_addresses("etcd/peer-")), list_addresses("kubelet-server-")


__all__ = [
    "administrators_kubeconfig",
    "authority",
    "certificate",
    "encryption_configuration",
    "kubeconfig",
    "pki",
    "read_last_deployment",
    "service_account_keys",
    "signing_authority",
    "trusted_authorities",
]
