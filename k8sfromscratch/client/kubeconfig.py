"""Reads kubeconfig files and the service account credentials of a pod.

Supported are inline data, references to files, client certificates, tokens, credential plugins (`exec`) and HTTP
proxies. Unsupported settings are rejected with an error that names them: authentication providers, passwords,
impersonation, and SOCKS proxies.
"""

import base64
import binascii
import os
import ssl
from collections.abc import Callable, Sequence
from dataclasses import field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from k8sfromscratch.client.rest import Client
from k8sfromscratch.client.transport import Transport
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.errors import Fatal, StartError
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.component_base.tls.contexts import ReloadingContext, TlsError, TlsFiles, client_context
from k8sfromscratch.core.configuration import ConfigurationError

if TYPE_CHECKING:  # few kubeconfigs have a plugin
    from k8sfromscratch.client.credential_plugin import IssuedCredentials, PluginSettings
    from k8sfromscratch.client.https import HttpsTransport

SERVICE_ACCOUNT_DIR = Path("/var/run/secrets/kubernetes.io/serviceaccount")


class KubeconfigError(Fatal):
    """A kubeconfig file cannot be used. The message names the file and states what is wrong in it."""


@record
class Access:
    """Server and credentials of a kubeconfig's context. A client certificate is inline data, or files that may be
    renewed.
    """

    server: str
    context: str = ""
    """Name of the context, if the access comes from a kubeconfig."""
    namespace: str = "default"
    ca_file: str = ""
    ca_data: bytes = b""
    insecure: bool = False
    cert_data: bytes = b""
    key_data: bytes = b""
    cert_files: TlsFiles | None = None
    token: str = ""
    token_file: str = ""
    plugin: "PluginSettings | None" = None
    """The program that returns the credentials."""
    proxy_url: str = ""
    tls_server_name: str = ""
    """The name in the server's certificate, if it is not that in the URL."""
    sources: tuple[str, ...] = field(default=(), compare=False)
    """The kubeconfig files. A transport calls `reload` when they change, and uses the certificates that it returns."""
    reload: "Callable[[], Access] | None" = field(default=None, compare=False, repr=False)

    def without_credentials(self) -> "Access":
        return replace(
            self, token="", token_file="", cert_data=b"", key_data=b"", cert_files=None, plugin=None, reload=None
        )


def load_kubeconfig(path: str | Path | Sequence[Path], *, context: str | None = None) -> Access:
    """Reads a context of one or several files, by default the current one. Raises KubeconfigError."""
    from k8sfromscratch.client.kubeconfig_files import read_kubeconfig

    files = [Path(path)] if isinstance(path, str | Path) else path
    try:
        config, file = read_kubeconfig(files), os.pathsep.join(map(str, files))
    except ConfigurationError as error:
        raise KubeconfigError(f"kubeconfig {error}") from error
    wanted = context or config.get("current-context")
    if not wanted:
        raise KubeconfigError(f"kubeconfig {file} has no current-context: select a context")
    chosen = _named(file, config, "contexts", "context", wanted)
    cluster = _named(file, config, "clusters", "cluster", chosen.get("cluster"))
    user = _named(file, config, "users", "user", chosen["user"]) if chosen.get("user") else {}
    for unsupported in ("auth-provider", "username", "as", "as-uid", "as-groups", "as-user-extra"):
        if user.get(unsupported) not in (None, ""):
            raise KubeconfigError(
                f"kubeconfig {file}: user {chosen['user']!r} has {unsupported!r}, which is not supported: use a"
                " certificate, a token, or a credential plugin (exec)"
            )
    proxy_url = cluster.get("proxy-url") or ""
    if proxy_url and not proxy_url.startswith(("http://", "https://")):
        raise KubeconfigError(
            f"kubeconfig {file}: cluster {chosen.get('cluster')!r} has the proxy-url {proxy_url!r}: only http and https"
            " are supported"
        )
    has_cert, has_key = (
        any(user.get(f"{name}{form}") for form in ("", "-data")) for name in ("client-certificate", "client-key")
    )
    if has_cert != has_key:
        raise KubeconfigError(
            f"kubeconfig {file}: user {chosen['user']!r} has only one of client-certificate and client-key"
        )
    if not cluster.get("server"):
        raise KubeconfigError(f"kubeconfig {file}: cluster {chosen.get('cluster')!r} has no server")
    in_files = "client-certificate-data" not in user and "client-key-data" not in user and has_cert
    cert_files = TlsFiles(user["client-certificate"], user["client-key"]) if in_files else None
    ca_data = _blob(file, cluster, "certificate-authority")
    plugin = _read_plugin(file, chosen["user"], user["exec"], cluster, ca_data) if user.get("exec") else None
    return Access(
        server=cluster["server"],
        context=str(wanted),
        namespace=chosen.get("namespace") or "default",
        ca_data=ca_data,
        insecure=bool(cluster.get("insecure-skip-tls-verify")),
        cert_data=_blob(file, user, "client-certificate") if cert_files is None else b"",
        key_data=_blob(file, user, "client-key") if cert_files is None else b"",
        cert_files=cert_files,
        token=user.get("token") or "",
        token_file=user.get("tokenFile") or "",
        plugin=plugin,
        proxy_url=proxy_url,
        tls_server_name=cluster.get("tls-server-name") or "",
        sources=tuple(map(str, files)),
        reload=lambda: load_kubeconfig(files, context=wanted),
    )


def in_cluster() -> Access:
    """Returns the access that a pod has through its service account. Raises KubeconfigError outside of a pod."""
    host, port = os.environ.get("KUBERNETES_SERVICE_HOST"), os.environ.get("KUBERNETES_SERVICE_PORT")
    token = SERVICE_ACCOUNT_DIR / "token"
    if not host or not port or not token.exists():
        raise KubeconfigError(
            f"not in a pod: KUBERNETES_SERVICE_HOST, _PORT or {token} is missing; specify a kubeconfig"
        )
    namespace = SERVICE_ACCOUNT_DIR / "namespace"
    return Access(
        server=f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}",
        namespace=namespace.read_text().strip() if namespace.exists() else "default",
        ca_file=str(SERVICE_ACCOUNT_DIR / "ca.crt"),
        token_file=str(token),
    )


def transport_for(access: Access) -> "HttpsTransport":
    """Creates the transport. Raises TlsError if a certificate cannot be used."""
    from k8sfromscratch.client.credential_plugin import CredentialPlugin
    from k8sfromscratch.client.https import HttpsTransport

    def use_issued(issued: "IssuedCredentials") -> ssl.SSLContext | None:
        if not access.server.startswith("https://"):
            return None
        return _create_tls(replace(access, cert_data=issued.cert_data, key_data=issued.key_data, cert_files=None))

    return HttpsTransport(
        access.server,
        tls=_follow_files(access) if access.server.startswith("https://") else None,
        token=access.token,
        token_file=access.token_file,
        plugin=(CredentialPlugin(access.plugin), use_issued) if access.plugin else None,
        proxy_url=access.proxy_url,
        tls_server_name=access.tls_server_name,
    )


def _follow_files(access: Access) -> ReloadingContext:
    """Returns a context that uses renewed certificates and a changed CA without a restart. Raises TlsError."""
    unused = [access]

    def create() -> ssl.SSLContext:
        try:
            present = unused.pop() if unused else access.reload() if access.reload else access
        except KubeconfigError as error:
            raise TlsError(str(error)) from error
        if present.server != access.server:
            raise TlsError(f"the kubeconfig now names another server than {access.server}")
        return _create_tls(present)

    pair = (access.cert_files.cert_file, access.cert_files.key_file) if access.cert_files else ()
    return ReloadingContext(create, (*(access.sources if access.reload else ()), access.ca_file, *pair))


def _create_tls(access: Access) -> ssl.SSLContext:
    """Raises TlsError."""
    # Python's ssl module loads certificates only from files. This directory is deleted before the function returns.
    with temporary_folder() as folder:
        files = access.cert_files
        if access.cert_data:
            files = TlsFiles(str(folder / "tls.crt"), str(folder / "tls.key"))
            Path(files.cert_file).write_bytes(access.cert_data)
            Path(files.key_file).write_bytes(access.key_data)
        return client_context(ca_file=access.ca_file, ca_data=access.ca_data, files=files, insecure=access.insecure)


Connect = Callable[[Access], Transport]
"""Creates a transport with the credentials of a kubeconfig. Raises KubeconfigError or TlsError."""


def client_from_kubeconfig(
    path: str | Path,
    *,
    context: str | None = None,
    token: str | None = None,
    user_agent: str = "kfs",
    connect: Connect = transport_for,
) -> Client:
    access = load_kubeconfig(path, context=context)
    if token is not None:
        access = replace(access.without_credentials(), token=token)
    return _create_client(connect(access), user_agent)


def client_in_cluster(*, user_agent: str = "kfs") -> Client:
    return _create_client(transport_for(in_cluster()), user_agent)


def _create_client(transport: Transport, user_agent: str) -> Client:
    from k8sfromscratch.client.request_slots import RequestSlots  # an embedded cluster starts without it

    return Client(transport, user_agent=user_agent, slots=RequestSlots())


def client_for_addon(kubeconfig: str, *, user_agent: str) -> Client:
    """Returns a client with the credentials of a kubeconfig file, or of the pod's service account if `kubeconfig` is
    empty. Raises StartError.
    """
    try:
        if kubeconfig:
            return client_from_kubeconfig(kubeconfig, user_agent=user_agent)
        return client_in_cluster(user_agent=user_agent)
    except (KubeconfigError, TlsError) as error:
        raise StartError(str(error)) from error


def _named(file: str, config: dict[str, Any], listed: str, kind: str, name: Any) -> dict[str, Any]:
    for entry in config.get(listed) or ():
        if isinstance(entry, dict) and entry.get("name") == name:
            return dict(entry.get(kind) or {})
    raise KubeconfigError(f"kubeconfig {file}: {kind} {name!r} does not exist")


def _read_plugin(file: str, user: str, section: Any, cluster: dict[str, Any], ca_data: bytes) -> "PluginSettings":
    from k8sfromscratch.client.credential_plugin import inline_authority, parse_plugin

    try:
        return parse_plugin(section, inline_authority(cluster, ca_data))
    except ValueError as error:
        raise KubeconfigError(f"kubeconfig {file}: user {user!r}: {error}") from error


def _blob(file: str, section: dict[str, Any], key: str) -> bytes:
    inline = section.get(f"{key}-data")
    if inline:
        try:
            return base64.b64decode(inline, validate=True)
        except (binascii.Error, ValueError) as error:
            raise KubeconfigError(f"kubeconfig {file}: {key}-data is not base64") from error
    if section.get(key):
        try:
            return Path(section[key]).read_bytes()
        except OSError as error:
            raise KubeconfigError(
                f"kubeconfig {file}: {key} {section[key]} cannot be read: {error.strerror}"
            ) from error
    return b""
