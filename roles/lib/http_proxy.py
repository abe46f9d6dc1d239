"""The files with which apt and the container runtimes use an HTTP proxy. Pods and our components do not use it.

The URL of a proxy can contain a password. It is therefore in private files, and not in a unit.
"""

import re
from urllib.parse import urlsplit

from pyinfra.context import host

from k8sfromscratch.roles.lib.cluster import get_setting, nodes
from k8sfromscratch.roles.lib.commands import PRIVATE, PUBLIC, File
from k8sfromscratch.roles.lib.settings import read_setting

SETTINGS = ("http_proxy", "https_proxy", "no_proxy")
APT_FILE = "/etc/apt/apt.conf.d/90k8sfromscratch-proxy"
ENVIRONMENT_FILE = "/etc/kubernetes/proxy.env"


def _list_proxies() -> dict[str, str]:
    """Returns the proxy of each scheme that has one."""
    plain = read_setting("http_proxy")
    return {scheme: url for scheme, url in (("http", plain), ("https", read_setting("https_proxy") or plain)) if url}


def list_direct_hosts() -> list[str]:
    """Returns the entries of NO_PROXY: the user's, and all names and addresses of the cluster."""
    cluster = [
        *("localhost", "127.0.0.1", "::1", ".svc", f".{get_setting('cluster_domain')}"),
        *get_setting("pod_cidr").split(","),
        *get_setting("service_cidr").split(","),
        host.data.api_address,
        get_setting("api_virtual_address"),
        *(each for node in nodes() for each in (node.name, node.dns_name, node.address, *node.ips)),
    ]
    return list(dict.fromkeys(filter(None, [*read_setting("no_proxy"), *cluster])))


def build_apt_files() -> list[File]:
    """Returns apt's configuration, or no file. apt knows exceptions only for single hosts."""
    if not (proxies := _list_proxies()):
        return []
    direct = [each for each in list_direct_hosts() if re.fullmatch(r"\w[-\w.]*", each)]
    lines = [f'Acquire::{scheme}::Proxy "{url}";\n' for scheme, url in proxies.items()]
    lines += [f'Acquire::{scheme}::Proxy::{name} "DIRECT";\n' for scheme in ("http", "https") for name in direct]
    # apt warns other users about a file that they cannot read.
    has_password = any("@" in urlsplit(url).netloc for url in proxies.values())
    return [File(APT_FILE, "".join(lines), mode=PRIVATE if has_password else PUBLIC)]


def build_environment_files() -> list[File]:
    """Returns the file with the variables for containerd and dockerd, or no file."""
    if not (proxies := _list_proxies()):
        return []
    variables = {f"{scheme.upper()}_PROXY": url for scheme, url in proxies.items()}
    variables["NO_PROXY"] = ",".join(list_direct_hosts())
    return [File(ENVIRONMENT_FILE, "".join(f"{name}='{value}'\n" for name, value in variables.items()))]
