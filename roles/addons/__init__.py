"""Objects that the cluster needs from its start: the administrators' rights, the masters' nodes, DNS, storage,
addresses for load balancers, Ingresses, Gateways, metrics, and agreements about services.

The first master applies them before the nodes join. It uses the kubeconfig of the super-administrator, whose rights do
not depend on any object. The administrator's kubeconfig is written on the control host only after that: an interrupted
upgrade leaves the previous one, which still works.
"""

from collections.abc import Generator, Sequence
from hashlib import sha256
from pathlib import Path

import yaml
from pyinfra.api.facts import FactBase
from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.components.dns.config import build_corefile
from k8sfromscratch.roles.addons.gateway_api import build_definitions
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.cluster import get_setting, is_monitored, masters, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.files import control_host_file, files, render
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.pki import administrators_kubeconfig, kubeconfig

DIRECTORY = "/etc/kubernetes/manifests.d"
SCRAPE_INTERVAL_S = 15
SCRIPT = "/usr/local/lib/k8sfromscratch/apply.py"


@role(
    "Add-ons",
    data_defaults=select_defaults(
        "cluster_domain", "dns_address", "load_balancer_addresses", "monitoring", "monitoring_disk_gb"
    ),
)
def addons() -> None:
    """Applies the add-ons, and writes the administrator's kubeconfig. Call it on masters, after `control_plane`."""
    image = get_artifacts().image("addons").reference
    prometheus = get_artifacts().image("prometheus").reference if is_monitored() else ""
    manifests = [
        File(f"{DIRECTORY}/administrators.yaml", render("manifests/administrators.yaml.j2")),
        File(f"{DIRECTORY}/masters.yaml", render("manifests/masters.yaml.j2", masters=masters())),
        File(f"{DIRECTORY}/removed.yaml", render("manifests/removed.yaml.j2")),
        File(
            f"{DIRECTORY}/dns.yaml",
            render(
                "manifests/dns.yaml.j2",
                image=image,
                cluster_domain=host.data.cluster_domain,
                corefile=build_corefile(host.data.cluster_domain),
                dns_address=host.data.dns_address,
            ),
        ),
        File(f"{DIRECTORY}/local-path.yaml", render("manifests/local-path.yaml.j2", image=image)),
        File(
            f"{DIRECTORY}/load-balancer.yaml",
            render("manifests/load-balancer.yaml.j2", addresses=host.data.load_balancer_addresses.split(",")),
        ),
        File(f"{DIRECTORY}/gateway-api.yaml", yaml.safe_dump_all(build_definitions(), sort_keys=False)),
        File(f"{DIRECTORY}/ingress.yaml", render("manifests/ingress.yaml.j2", image=image)),
        File(f"{DIRECTORY}/metrics.yaml", render("manifests/metrics.yaml.j2")),
        File(f"{DIRECTORY}/service-sla.yaml", render("manifests/service-sla.yaml")),
        File(f"{DIRECTORY}/monitoring.yaml", build_monitoring(prometheus)),
    ]
    files(
        name="Manifests",
        wanted=[
            File(SCRIPT, Path(__file__).with_name("apply.py").read_text(), mode="755"),
            kubeconfig("admin", user="kubernetes-admin", at="/etc/kubernetes/admin.conf"),
            kubeconfig("super-admin", user="kubernetes-super-admin", at="/etc/kubernetes/super-admin.conf"),
            *manifests,
        ],
        unwanted=[f"{DIRECTORY}/flannel.yaml"],
    )
    if node_of(host) == masters()[0]:
        applied(name="Objects", manifests=[manifest.path for manifest in manifests])
        control_host_file(name="The administrator's kubeconfig", wanted=administrators_kubeconfig())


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
    """Names of the objects in the manifests that are missing or different in the cluster. Contains "unknown" if the
    cluster does not respond.
    """

    default = list

    def command(self, manifests: Sequence[str]) -> str:
        return (
            f"if [ -f {SCRIPT} ]; then {PYTHON} {SCRIPT} --check {' '.join(manifests)} || echo unknown; else echo"
            " nothing yet; fi"
        )

    def process(self, output: list[str]) -> list[str]:
        return output


@operation()
def applied(manifests: Sequence[str]) -> Generator[str, None, None]:
    if host.get_fact(UnappliedObjects, manifests=list(manifests)):
        yield f"{PYTHON} {SCRIPT} {' '.join(manifests)}"
