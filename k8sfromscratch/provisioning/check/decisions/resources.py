"""Finds what a running machine lacks for pods: the preflight's requirements, room in the kernel's limits, and name servers."""

from collections.abc import Iterator, Mapping, Sequence

from k8sfromscratch.provisioning.model.decisions.findings import Finding, split_problem
from k8sfromscratch.provisioning.model.decisions.observations import Examination, Observed, list_examined

NEARLY_EXHAUSTED = 0.9
"""The used amounts change quickly, so a machine at this part of a limit reaches it now and then."""
LIMITED = {
    "net.netfilter.nf_conntrack_max": "entries for connections (conntrack)",
    "net.ipv4.neigh.default.gc_thresh3": "entries for neighbors (ARP)",
    "fs.file-max": "file handles",
    "fs.inotify.max_user_instances": "inotify instances",
    "fs.inotify.max_user_watches": "inotify watches",
}
"""What each limit counts. The others count processes and threads."""
OUTSIDE_NAMES = "outside names, such as those of registries"
QUALITIES = {"": 0, "NOERROR": 2, "NXDOMAIN": 2}
"""Of a name server's response. Each other status has the quality 1."""


def judge_requirements(machine: Observed, found: Examination) -> Iterator[Finding]:
    name = machine.name
    review = machine.review
    for problem in review.harmful:
        yield Finding("requirements", name, *split_problem(name, problem))
    for problem in review.latent:
        yield Finding("requirements", name, *split_problem(name, problem), is_isolated=True)
    for problem in (*review.other_plugins, *review.leftovers):
        yield Finding("requirements", name, *split_problem(name, problem), is_warning=True)
    for warning in review.warnings:
        yield Finding(
            "requirements", name, f"{name}: {warning}", "nothing, unless pods need these hosts", is_warning=True
        )
    for path, reason in found.unwritable.items():
        remedy = f"free some space in {path} on {name}" if "full" in reason else f"make {path} on {name} writable again"
        yield Finding("requirements", name, f"{name}: {path} {reason}", remedy)
    for limit, used, maximum in found.usage:
        if used >= maximum * NEARLY_EXHAUSTED:
            cause = f"{name} runs out of {LIMITED.get(limit, 'processes')}: it uses {used}, and {limit} is {maximum}"
            yield Finding("requirements", name, cause, f"raise {limit} on {name}")


def judge_name_servers(machines: Sequence[Observed]) -> Iterator[Finding]:
    """A cluster can run without the Internet. So it is a failure only if another machine resolves names."""
    servers = {machine.name: found.name_servers for machine, found in list_examined(machines)}
    qualities = {
        name: max((QUALITIES.get(status, 1) for status in statuses.values()), default=0)
        for name, statuses in servers.items()
    }
    best = max(qualities.values(), default=0)
    for name, statuses in servers.items():
        if qualities[name] < best:
            cause = f"{name} cannot resolve {OUTSIDE_NAMES} ({_describe_responses(statuses)})"
            remedy = f"let {name} reach the name servers of its /etc/resolv.conf, or list others there"
            yield Finding("DNS", name, cause, remedy, is_isolated=True)
    silent = {server: status for statuses in servers.values() for server, status in statuses.items()}
    if silent and not best:
        cause = f"no machine can resolve {OUTSIDE_NAMES} ({_describe_responses(silent)})"
        remedy = "let the machines reach the name servers of their /etc/resolv.conf, or list others there"
        yield Finding("DNS", "", cause, remedy, is_warning=True, is_isolated=True)


def _describe_responses(statuses: Mapping[str, str]) -> str:
    responses = ", ".join(f"{server}: {status or 'no response'}" for server, status in statuses.items())
    return responses or "no name server"
