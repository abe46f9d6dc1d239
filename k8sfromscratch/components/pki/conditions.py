"""Checks on a machine whether a rotation may begin its next stage, and moves the cluster's data to the new keys.

    condition   on one master                                       on each node
    bundles     the ConfigMaps and token Secrets have both CAs      so have the volumes of its pods
    kubelets                                                        the kubelet's own renewal is of a new CA
    tokens      token Secrets get a token of the new key            the volumes of its pods have such tokens
    secrets     Secrets are written again until etcd has none with the old key

Each function returns the obstacles as sentences, and can be repeated. `core.lifecycle.rotation` has the stages.
"""

import asyncio
import base64
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import jwt
from cryptography import x509

from k8sfromscratch.api.errors import ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import CONFIG_MAPS, NAMESPACES, NODES, PODS, SECRETS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.identity import serviceaccount_token
from k8sfromscratch.core.identity.serviceaccount import ROOT_CA
from k8sfromscratch.core.lifecycle.renewal import find_certificate, is_issued_by
from k8sfromscratch.core.lifecycle.rotation import find_unlisted_nodes
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.storage.interface import Storage, StorageError
from k8sfromscratch.storage.remote import RemoteStorage

POLL_S = 2.0
PAGE_SIZE = 100
"""Secrets in one response of etcd. Each can have 1 MiB."""
FILE_BYTES_MAX = 1 << 20
_SECRETS = b"/registry/secrets/"
_ENCRYPTED, _SECRETBOX = b"k8s:enc:", b"k8s:enc:secretbox:v1:"
_AUTHENTICATION = "extension-apiserver-authentication"


async def wait_for_conditions(expected: Expectation) -> list[str]:
    """Returns the obstacles that remain after `expected.within_s`."""
    kubeconfig = "kubelet.kubeconfig" if expected.node_name else "super-admin.conf"
    client = client_from_kubeconfig(Path("/etc/kubernetes", kubeconfig), user_agent="rotate")
    loop = asyncio.get_running_loop()
    until_s = loop.time() + expected.within_s
    try:
        while True:
            try:
                obstacles = await (_check_node if expected.node_name else _check_cluster)(client, expected)
            except (ApiError, TransportError, StorageError) as error:
                obstacles = [str(error)]
            if not obstacles or loop.time() + POLL_S > until_s:
                return obstacles
            await asyncio.sleep(POLL_S)
    finally:
        await client.close()


async def _check_cluster(client: Client, expected: Expectation) -> list[str]:
    nodes = [key_of(node) for node in (await client.list(NODES))["items"]]
    obstacles = find_unlisted_nodes(expected.machines, nodes)
    if "bundles" in expected.conditions:
        obstacles += await find_old_bundles(client, expected)
    if "tokens" in expected.conditions:
        obstacles += await replace_tokens(client, expected.token_key)
    if "secrets" in expected.conditions:
        storage = _connect_etcd(_read_flags("kube-apiserver"))
        try:
            obstacles += await rewrite_secrets(client, storage, expected.encryption_key_name)
        finally:
            await storage.close()
    return obstacles


async def _check_node(client: Client, expected: Expectation) -> list[str]:
    flags = _read_flags("kubelet")
    if "kubelets" in expected.conditions:
        stored = Path(flags.get("cert-dir", "/var/lib/kubelet/pki"), "kubelet-client-current.pem")
        remove_old_renewal(stored, expected.client_authorities)
    pods = (await client.list(PODS, field_selector=f"spec.nodeName={expected.node_name}"))["items"]
    return find_old_volumes(pods, Path(flags.get("root-dir", "/var/lib/kubelet")), expected)


async def find_old_bundles(client: Client, expected: Expectation) -> list[str]:
    """Names the objects in which the apiserver and the controller manager have not yet published the new CAs."""
    listed = await client.list(CONFIG_MAPS, field_selector=f"metadata.name={ROOT_CA}")
    bundles = {each["metadata"]["namespace"]: (each.get("data") or {}).get("ca.crt", "") for each in listed["items"]}
    names = [key_of(each) for each in (await client.list(NAMESPACES))["items"] if not is_deleting(each)]
    old = [f"the ConfigMap {name}/{ROOT_CA}" for name in names if expected.authority not in bundles.get(name, "")]
    published = (await client.get(CONFIG_MAPS, _AUTHENTICATION, "kube-system")).get("data") or {}
    wanted = {"client-ca-file": expected.authority, "requestheader-client-ca-file": expected.front_proxy_authority}
    if any(authority not in published.get(key, "") for key, authority in wanted.items()):
        old.append(f"the ConfigMap kube-system/{_AUTHENTICATION}")
    for secret in await _list_token_secrets(client):
        if expected.authority not in _decode(secret, "ca.crt"):
            old.append(f"the Secret {key_of(secret)}")
    return [f"{name} lacks the new CA" for name in old]


async def replace_tokens(client: Client, public_key: str) -> list[str]:
    """Gives each Secret of a service account a token of the new key. The Secret is never without a valid token."""
    obstacles = []
    for secret in await _list_token_secrets(client):
        if _is_signed_with(_decode(secret, "token"), public_key):
            continue
        account, request = (
            serviceaccount_token.account_name_of(secret),
            serviceaccount_token.build_token_request(secret),
        )
        try:
            token = (await client.create(SERVICE_ACCOUNTS, request, name=account, subresource="token"))["status"][
                "token"
            ]
            if not _is_signed_with(token, public_key):
                return ["the apiserver still signs tokens with the old key"]
            secret["data"]["token"] = base64.b64encode(token.encode()).decode()
            await client.update(SECRETS, secret)
        except ApiError as error:
            obstacles.append(f"the Secret {key_of(secret)} cannot get a new token: {error}")
    return obstacles


async def rewrite_secrets(client: Client, storage: Storage, key_name: str) -> list[str]:
    """Writes the Secrets that lack the new key, and then names those that still lack it. `storage` does not decrypt."""
    refusals = {}
    for key in await _list_old_secrets(storage, key_name):
        namespace, _, name = key.partition("/")
        try:
            with suppress(Conflict, NotFound):  # another client has written or deleted it
                await client.update(SECRETS, await client.get(SECRETS, name, namespace))
        except ApiError as error:
            refusals[key] = f": {error}"
    remaining = await _list_old_secrets(storage, key_name)
    return [f"the Secret {key} is not encrypted with the new key{refusals.get(key, '')}" for key in remaining]


def find_old_volumes(pods: list[Object], root: Path, expected: Expectation) -> list[str]:
    """Names the pods whose volumes lack the new CA or a new token. A volume that does not exist yet will have both."""
    obstacles = []
    for pod in pods:
        if is_deleting(pod) or is_terminal(pod):
            continue
        for volume, path, is_token in _list_projections(pod):
            try:
                with Directory.at(root / "pods" / pod["metadata"]["uid"] / "volumes" / volume) as directory:
                    content = directory.read_in_root(path, FILE_BYTES_MAX).decode(errors="replace")
            except FileNotFoundError:
                continue
            if is_token and "tokens" in expected.conditions and not _is_signed_with(content, expected.token_key):
                obstacles.append(f"the pod {key_of(pod)} has a token of the old key")
            if not is_token and "bundles" in expected.conditions and expected.authority not in content:
                obstacles.append(f"the pod {key_of(pod)} lacks the new CA")
    return obstacles


def remove_old_renewal(stored: Path, authorities: str) -> None:
    """Removes a certificate that the kubelet has requested from the old CA. It then uses that of its kubeconfig."""
    held = find_certificate(stored.read_text()) if stored.exists() else None
    if held and not any(is_issued_by(held, each) for each in x509.load_pem_x509_certificates(authorities.encode())):
        stored.unlink()


def _list_projections(pod: Object) -> Iterator[tuple[str, str, bool]]:
    """Returns the volume's directory and the path of each token and CA bundle, and whether it is a token."""
    for volume in spec_of(pod).get("volumes") or ():
        kind = "projected" if "projected" in volume else "configmap"
        directory = f"kubernetes.io~{kind}/{volume['name']}"
        for source in (volume["projected"].get("sources") or ()) if kind == "projected" else [volume]:
            if token := source.get("serviceAccountToken"):
                yield directory, token["path"], True
            if (config_map := source.get("configMap")) and config_map.get("name") == ROOT_CA:
                items = config_map.get("items") or [{"key": "ca.crt", "path": "ca.crt"}]
                yield from ((directory, item["path"], False) for item in items if item["key"] == "ca.crt")


async def _list_token_secrets(client: Client) -> list[Object]:
    listed = await client.list(SECRETS, field_selector=f"type={serviceaccount_token.SECRET_TYPE}")
    return [secret for secret in listed["items"] if _decode(secret, "token") and not is_deleting(secret)]


async def _list_old_secrets(storage: Storage, key_name: str) -> list[str]:
    """Returns NAMESPACE/NAME of the Secrets that are not encrypted, or with another of our keys."""
    found, start, current = [], _SECRETS, _SECRETBOX + key_name.encode() + b":"
    while True:
        page = await storage.range(RangeOp(start, _SECRETS[:-1] + b"0", limit=PAGE_SIZE))
        for stored in page.kvs:
            is_ours = stored.value.startswith(_SECRETBOX) or not stored.value.startswith(_ENCRYPTED)
            if is_ours and not stored.value.startswith(current):
                found.append(stored.key.removeprefix(_SECRETS).decode())
        if not page.more:
            return found
        start = page.kvs[-1].key + b"\0"


def _decode(secret: Object, key: str) -> str:
    return base64.b64decode((secret.get("data") or {}).get(key) or "").decode(errors="replace")


def _is_signed_with(token: str, public_key: str) -> bool:
    try:
        jwt.PyJWS().decode(token, public_key, algorithms=["RS256", "ES256"])
    except (jwt.PyJWTError, TypeError):
        return False
    return True


def _read_flags(unit: str) -> dict[str, str]:
    """Returns the flags of a running service, which include those of the user. Raises PkiError."""
    show = ["systemctl", "show", "--property=MainPID", "--value", f"{unit}.service"]
    process = subprocess.run(show, capture_output=True, text=True, check=False).stdout.strip()
    try:
        words = Path("/proc", process or "0", "cmdline").read_text().split("\0")
    except OSError as error:
        raise pki.PkiError(f"{unit}.service does not run") from error
    return {name: value for name, _, value in (word.removeprefix("--").partition("=") for word in words)}


def _connect_etcd(flags: dict[str, str]) -> Storage:
    """Connects as the apiserver does, because the cluster may use an external etcd."""
    servers = flags["etcd-servers"].split(",")
    files = TlsFiles(flags["etcd-certfile"], flags["etcd-keyfile"]) if "etcd-certfile" in flags else None
    is_secure = servers[0].startswith("https://")
    tls = client_context(ca_file=flags.get("etcd-cafile", ""), files=files, alpn=("h2",)) if is_secure else None
    return RemoteStorage(servers, tls)
