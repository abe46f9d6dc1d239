"""Short end-to-end checks at the end of each deployment. They create nothing.

The cluster's DNS must give every machine the correct answer at its Service address. This answer needs etcd, apiserver,
controllers, scheduler, kubelets, containerd, the overlay network, kube-proxy and the DNS server.

With `cni: none`, pods may be unable to start before the user's manifests. A node must then be Ready only if a plugin has
configured it, and `rollout.users_network` checks the rest later.
"""

from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import healthy


@role("Checks")
def node_ready(machine: Machine) -> None:
    """Waits until this machine's node is Ready. Call it on all machines, after `node`."""
    healthy("This machine's node is Ready", *select_checks(machine, "node"))


@role("Checks")
def checks(machine: Machine) -> None:
    """Waits until the API's address and the cluster's DNS work. Call it on all machines, after `node_ready`."""
    if address := select_checks(machine, "api-address"):
        healthy("The API answers at the address that moves", *address)
    if machine.settings.cni == "flannel" and (dns := select_checks(machine, "dns")):
        healthy("The cluster's DNS answers by its Service address", *dns)
