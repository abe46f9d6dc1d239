"""Objects that the cluster needs from its start: the administrators' rights, the nodes' labels, DNS, storage,
addresses for load balancers, Ingresses, Gateways, metrics, and agreements about services.

The first master applies them before the nodes join. It uses the kubeconfig of the super-administrator, whose rights do
not depend on any object. The administrator's kubeconfig is written on the control host only after that: an interrupted
upgrade leaves the previous one, which still works.
"""

import base64
import json
from collections.abc import Generator, Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any

import yaml
from pyinfra.api.facts import FactBase
from pyinfra.api.operation import operation
from pyinfra.context import host, inventory, state

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.components.dns.config import build_corefile
from k8sfromscratch.roles.addons.apply import KUBECONFIG, REMOVED, build_node_patch, is_removed, read_manifests
from k8sfromscratch.roles.addons.gateway_api import build_definitions
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.cluster import API_PORT, get_setting, is_monitored, masters, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.files import control_host_file, files, render
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.settings import find_program, list_labels, list_taints, read_setting
from k8sfromscratch.roles.pki import administrators_kubeconfig, authority, kubeconfig

ADMINISTRATOR = "/etc/kubernetes/admin.conf"
CLUSTER = "cluster"
"""What the plan names instead of a machine for objects of the API."""
DIRECTORY = "/etc/kubernetes/manifests.d"
SCRAPE_INTERVAL_S = 15
SCRIPT = "/usr/local/lib/k8sfromscratch/apply.py"
PROGRAM = Path(__file__).with_name("apply.py").read_text()


@role(
    "Add-ons",
    data_defaults=select_defaults(
        "addons",
        "api_address",
        "cgroup_driver",
        "cluster_domain",
        "cluster_name",
        "dns_address",
        "kubeadm_join",
        "load_balancer_addresses",
        "monitoring",
        "monitoring_disk_gb",
        "node_labels",
        "node_taints",
        "nodes",
        "pod_cidr",
        "programs",
        "service_cidr",
        "swap",
    ),
)
def addons() -> None:
    """Applies the add-ons, and writes the administrator's kubeconfig. Call it on masters, after `control_plane`."""
    image = get_artifacts().image("addons").reference
    prometheus = get_artifacts().image("prometheus").reference if is_monitored() else ""
    nodes = [(node_of(each).name, list_labels(each), list_taints(each)) for each in inventory]
    texts = {
        "administrators": render("manifests/administrators.yaml.j2"),
        "masters": render("manifests/masters.yaml.j2", nodes=nodes),
        "dns": render(
            "manifests/dns.yaml.j2",
            image=image,
            cluster_domain=host.data.cluster_domain,
            corefile=build_corefile(host.data.cluster_domain),
            dns_address=host.data.dns_address,
        ),
        "local-path": render("manifests/local-path.yaml.j2", image=image),
        "load-balancer": render(
            "manifests/load-balancer.yaml.j2", addresses=host.data.load_balancer_addresses.split(",")
        ),
        "gateway-api": _dump_definitions(),
        "ingress": render("manifests/ingress.yaml.j2", image=image),
        "metrics": _build_metrics(image),
        "service-sla": render("manifests/service-sla.yaml"),
        "monitoring": build_monitoring(prometheus),
        "agent": render("manifests/agent.yaml.j2", image=image, python=PYTHON),
        "kubeadm": _build_kubeadm(),
    }
    for switch, is_on in read_setting("addons"):
        if not is_on:
            texts[switch.replace("_", "-")] = build_removal(texts[switch.replace("_", "-")])
    manifests = [File(f"{DIRECTORY}/{name}.yaml", text, has_secrets=False) for name, text in texts.items()]
    files(
        name="Manifests",
        wanted=[
            File(SCRIPT, PROGRAM, mode="755"),
            kubeconfig("admin", user="kubernetes-admin", at=ADMINISTRATOR),
            kubeconfig("super-admin", user="kubernetes-super-admin", at="/etc/kubernetes/super-admin.conf"),
            *manifests,
        ],
    )
    if node_of(host) == masters()[0]:
        applied(name="Objects", manifests=manifests)
        control_host_file(name="The administrator's kubeconfig", wanted=administrators_kubeconfig())


def _build_metrics(image: str) -> str:
    """Returns the objects of the metrics API. Our apiserver answers it itself; with upstream's, a pod does."""
    has_pod = any(find_program("kube-apiserver", each) for each in inventory if "masters" in each.groups)
    server = render("manifests/metrics-server.yaml.j2", image=image)
    return (
        render("manifests/metrics.yaml.j2", has_pod=has_pod) + "---\n" + (server if has_pod else build_removal(server))
    )


@cache
def _dump_definitions() -> str:
    return yaml.dump_all(build_definitions(), Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper), sort_keys=False)


def build_removal(text: str) -> str:
    """Returns manifests that remove the objects of an add-on, its pods before their permissions."""
    removals = []
    for manifest in reversed(read_manifests(text)):
        metadata = manifest["metadata"]
        metadata["annotations"] = metadata.get("annotations", {}) | {REMOVED: "true"}
        removals.append({"apiVersion": manifest["apiVersion"], "kind": manifest["kind"], "metadata": metadata})
    return yaml.safe_dump_all(removals)


def _build_kubeadm() -> str:
    """Returns the objects for `kubeadm join`, or their removal."""
    address = host.data.api_address
    text = render(
        "manifests/kubeadm.yaml.j2",
        name=host.data.cluster_name,
        version=KUBERNETES_VERSION,
        endpoint=f"[{address}]:{API_PORT}" if ":" in address else f"{address}:{API_PORT}",
        authority=base64.b64encode(authority().content.encode()).decode(),
        dns_address=host.data.dns_address,
        **{name: get_setting(name) for name in ("cgroup_driver", "cluster_domain", "pod_cidr", "service_cidr", "swap")},
    )
    return text if read_setting("kubeadm_join") else build_removal(text)


def build_monitoring(image: str) -> str:
    """Returns the manifests of Prometheus. Without an image, they remove the objects of an earlier deployment."""
    if not image:
        return render("manifests/monitoring-removed.yaml")
    configuration = render("prometheus.yml.j2", interval_s=SCRAPE_INTERVAL_S)
    return render(
        "manifests/monitoring.yaml.j2",
        image=image,
        configuration=configuration,
        configuration_hash=sha256(configuration.encode()).hexdigest()[:16],
        disk_gb=get_setting("monitoring_disk_gb"),
    )


class UnappliedObjects(FactBase[list[str]]):
    """The output of the Python program on standard input: a line such as `update Service/kube-dns` for each change.

    It ends with `unknown` if the cluster does not respond, and is `nothing yet` on a new master.
    """

    default = list

    def command(self) -> str:
        return (
            f"if [ -f {KUBECONFIG} -a -x {PYTHON} ]; then {PYTHON} - 2>/dev/null || echo unknown; else cat >/dev/null;"
            " echo nothing yet; fi"
        )

    def process(self, output: list[str]) -> list[str]:
        return output


@operation()
def applied(manifests: Sequence[File]) -> Generator[str, None, None]:
    """Compares the cluster with the wanted manifests and the wanted program, which a dry run has not written."""
    objects = [each for file in manifests for each in read_manifests(file.content)]
    absent = [
        node_of(each).name
        for each in inventory
        if not state.is_host_in_limit(each) or each not in state.activated_hosts
    ]
    program = (
        f"__name__ = 'apply'\n{PROGRAM}\nobjects = json.loads({json.dumps(objects)!r})\n"
        f"for change in converge(Api(KUBECONFIG), objects, {absent!r}, is_dry=True): print(change)\n"
    )
    changes = host.get_fact(UnappliedObjects, _stdin=program)
    if changes == ["nothing yet"]:
        created = (each for each in objects if _is_created(each, absent))
        changes = [f"create {each['kind']}/{each['metadata']['name']}" for each in created]
    for change in changes:
        action, _, subject = change.partition(" ")
        if subject:
            announce(action, subject, machine=CLUSTER)
        else:
            announce("apply", "the add-ons", "the apiserver does not respond", machine=CLUSTER)
    if changes:
        options = [f"--absent={','.join(absent)}"] if absent else []
        yield " ".join((PYTHON, SCRIPT, *options, *(file.path for file in manifests)))


def _is_created(manifest: dict[str, Any], absent: Sequence[str]) -> bool:
    """Returns whether `apply.py` creates the object in a new cluster."""
    if manifest["kind"] == "Node":
        return manifest["metadata"]["name"] not in absent and build_node_patch(manifest, {"metadata": {}}) is not None
    return not is_removed(manifest)
