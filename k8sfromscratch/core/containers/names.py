"""Host name, /etc/hosts and resolv.conf of a pod."""

from collections.abc import Sequence
from dataclasses import field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.runtime_config import Dns

HOSTNAME_LENGTH_MAX = 63
SEARCHES_MAX, SEARCH_CHARACTERS_MAX, SERVERS_MAX = 32, 2048, 3
"""Limits of resolv.conf, as in the API's validation. glibc reads three servers."""

DEFAULT_OPTIONS = ("ndots:5",)


@record
class ClusterDns:
    """DNS settings of the node.

    `servers` are the cluster's DNS servers, if any. `host` is the machine's own resolv.conf.
    """

    servers: tuple[str, ...]
    domain: str
    host: Dns = field(default_factory=Dns)


def host_name(pod: Object, node_name: str) -> str:
    if spec.is_on_host_network(pod):
        return node_name
    name = str(pod["spec"].get("hostnameOverride") or pod["spec"].get("hostname") or pod["metadata"]["name"])
    return name[:HOSTNAME_LENGTH_MAX].rstrip("-.")


def fully_qualified_name(pod: Object, domain: str) -> str:
    """Returns the pod's DNS name in the cluster.

    It is empty without a subdomain (a headless Service), or if the host name is overridden.
    """
    subdomain = "" if pod["spec"].get("hostnameOverride") else pod["spec"].get("subdomain")
    return f"{host_name(pod, '')}.{subdomain}.{pod['metadata']['namespace']}.svc.{domain}" if subdomain else ""


def build_hosts_file(pod: Object, pod_ips: Sequence[str], domain: str, host_content: str) -> str:
    """Returns the content of /etc/hosts.

    On the host's network, this is the host's file (`host_content`) with the pod's aliases.
    """
    if spec.is_on_host_network(pod):
        lines = ["# Kubernetes-managed hosts file (host network).", host_content.rstrip("\n")]
    else:
        lines = [
            "# Kubernetes-managed hosts file.",
            "127.0.0.1\tlocalhost",
            "::1\tlocalhost ip6-localhost ip6-loopback",
        ]
        lines += [
            "fe00::0\tip6-localnet",
            "fe00::0\tip6-mcastprefix",
            "fe00::1\tip6-allnodes",
            "fe00::2\tip6-allrouters",
        ]
        names = [n for n in (fully_qualified_name(pod, domain), host_name(pod, "")) if n]
        lines += ["\t".join([ip, *names]) for ip in pod_ips]
    aliases = pod["spec"].get("hostAliases") or []
    if aliases:
        lines += ["", "# Entries added by HostAliases."]
        lines += [alias["ip"] + "\t" + "\t".join(alias.get("hostnames") or ()) for alias in aliases]
    return "\n".join(lines) + "\n"


def parse_resolv_conf(text: str) -> Dns:
    """Reads the nameserver, search and options lines. The last search line counts. Ignores all other lines."""
    servers: list[str] = []
    searches: list[str] = []
    options: list[str] = []
    for line in text.splitlines():
        words = line.split()
        if len(words) < 2 or words[0].startswith(("#", ";")):
            continue
        if words[0] == "nameserver":
            servers.append(words[1])
        elif words[0] == "search":
            searches = [word.rstrip(".") or "." for word in words[1:]]
        elif words[0] == "options":
            options += words[1:]
    return Dns(tuple(servers), tuple(searches), tuple(options))


def build_pod_dns(pod: Object, cluster: ClusterDns) -> Dns:
    """Returns the pod's DNS configuration, without the entries that exceed the limits of resolv.conf."""
    wanted = _combine_dns(pod, cluster)
    return Dns(wanted.servers[:SERVERS_MAX], _limit_searches(wanted.searches), wanted.options)


def describe_omitted_dns(pod: Object, cluster: ClusterDns) -> list[str]:
    """Returns a message for the event DNSConfigForming for each limit that the pod's DNS configuration exceeds."""
    wanted, applied = _combine_dns(pod, cluster), build_pod_dns(pod, cluster)
    return [
        f"{limits} limits were exceeded, some {entries} have been omitted, the applied {line} line is: {' '.join(kept)}"
        for limits, entries, line, kept, complete in (
            ("Nameserver", "nameservers", "nameserver", applied.servers, wanted.servers),
            ("Search Line", "search paths", "search", applied.searches, wanted.searches),
        )
        if kept != complete
    ]


def _combine_dns(pod: Object, cluster: ClusterDns) -> Dns:
    """Returns the DNS configuration for the pod's dnsPolicy, extended by its dnsConfig.

    ClusterFirst becomes Default if the cluster has no DNS server, or if the pod uses the host's network.
    """
    policy = pod["spec"].get("dnsPolicy") or "ClusterFirst"
    if policy == "ClusterFirst" and spec.is_on_host_network(pod):
        policy = "Default"
    if policy in ("ClusterFirst", "ClusterFirstWithHostNet") and not cluster.servers:
        policy = "Default"
    if policy == "None":
        base = Dns()
    elif policy == "Default":
        base = cluster.host
    else:
        namespace = pod["metadata"]["namespace"]
        searches = (
            f"{namespace}.svc.{cluster.domain}",
            f"svc.{cluster.domain}",
            cluster.domain,
            *cluster.host.searches,
        )
        base = Dns(cluster.servers, searches, DEFAULT_OPTIONS)
    extra = pod["spec"].get("dnsConfig") or {}
    servers = _unique((*base.servers, *(extra.get("nameservers") or ())))
    searches = _unique((*base.searches, *(extra.get("searches") or ())))
    return Dns(servers, searches, _options(base.options, extra.get("options") or []))


def _options(base: Sequence[str], extra: list[Object]) -> tuple[str, ...]:
    merged = {option.partition(":")[0]: option for option in base}
    for option in extra:
        value = option.get("value")
        merged[option["name"]] = f"{option['name']}:{value}" if value else option["name"]
    return tuple(merged.values())


def _unique(items: Sequence[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(items))


def _limit_searches(searches: Sequence[str]) -> tuple[str, ...]:
    kept: list[str] = []
    for search in searches[:SEARCHES_MAX]:
        if len(" ".join([*kept, search])) > SEARCH_CHARACTERS_MAX:
            break
        kept.append(search)
    return tuple(kept)
