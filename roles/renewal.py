"""Role of all machines: a timer that renews their certificates (`components.pki.renewal`).

A master signs its own certificates, also after they have expired. A worker sends a CertificateSigningRequest for the
signer `k8sfromscratch.io/renewal`, and the masters' timer answers it. A node gets only a certificate that it already
holds with its key. A renewal changes only the dates. The components load the new file while they run; only the registry
restarts. The next deployment keeps the renewed certificates.

The renewal service writes only below `/etc/kubernetes`, and has two capabilities. It can still change the credentials
and settings there. On the masters of a cluster with `registry`, it can also command systemd, to restart the registry.
"""

from k8sfromscratch.components.pki.config import RenewFlags
from k8sfromscratch.machine_tool.layout import (
    PYTHON,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import timer
from k8sfromscratch.provisioning.operations.units import service

INTERVAL_MAX_S = 3600
RUNS_PER_LIFETIME = 18
"""Six runs fall into the last third of a short lifetime. A worker needs one of its own and one of a master."""
FIRST_RUN_S = 120
"""The first run does not slow down the start of the cluster."""


@role("Renewal")
def renewal(machine: Machine) -> None:
    """Installs the timer. Call it on all machines, after `node` and the procedure `roll_out`."""
    lifetime_s = round(machine.pki.lifetime.total_seconds())
    interval_s = min(INTERVAL_MAX_S, lifetime_s // RUNS_PER_LIFETIME)
    flags = RenewFlags(node_name=machine.name, lifetime=lifetime_s, interval=interval_s)
    restarts_registry = machine.is_master and machine.settings.registry
    renewing = service("renew-certificates", python=PYTHON, argv=flags.argv(), restarts_registry=restarts_registry)
    first_s = round(FIRST_RUN_S * max(machine.data.timeout_factor, 1))
    timer("Certificates renew themselves", renewing, first_s=min(first_s, interval_s), interval_s=interval_s)
