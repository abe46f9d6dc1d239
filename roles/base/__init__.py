"""Base role of all machines: kernel settings, users for the components, the node bundle and the Python environment."""

from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.migrations import APT_PROXY
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.node_bundle import bundle_layers
from k8sfromscratch.provisioning.operations.trial import container_trial
from k8sfromscratch.provisioning.operations.users import build_users_file, users
from k8sfromscratch.roles.base.environment import environment
from k8sfromscratch.roles.base.kernel import LIMITS, kernel, raised_limits
from k8sfromscratch.roles.base.network_managers import network_managers


@role("Base")
def base(machine: Machine) -> None:
    """Prepares any machine. It needs no other role, and installs no package."""
    modules = system.list_modules(machine.settings.backend)
    wanted = machine.artifacts.environment
    bundle_layers("Programs", wanted.system, wanted.runtime)
    container_trial("A container starts")
    raised_limits("Limits of the kernel")
    at_boot = {
        # The boot reads this file first, so the files of the machine's owner override it. `-` ignores a failure.
        "/etc/sysctl.d/00-k8sfromscratch.conf": [f"-{key} = {value}" for key, value in LIMITS.items()],
        "/etc/sysctl.d/90-k8sfromscratch.conf": [f"{key} = {value}" for key, value in machine.sysctls.items()],
        "/etc/modules-load.d/k8sfromscratch.conf": modules,
    }
    settings = [File(path, "\n".join(lines) + "\n", PUBLIC) for path, lines in at_boot.items()]
    accounts = build_users_file("k8sfromscratch", system.USERS)
    files("Kernel settings and users", [*settings, accounts], unwanted=[APT_PROXY])
    kernel("Load modules, apply settings", modules, machine.sysctls)
    users("Users of the components", system.USERS)
    network_managers("Network manager and firewall")
    environment("Python environment")
