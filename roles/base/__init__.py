"""Base role of all machines: packages, kernel settings, users for the components, and the Python environment."""

from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster import http_proxy
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.packages import packages
from k8sfromscratch.roles.base.environment import environment
from k8sfromscratch.roles.base.kernel import LIMITS, kernel, raised_limits, users


@role("Base")
def base(machine: Machine) -> None:
    """Prepares any machine. It needs no other role."""
    backend = machine.settings.backend
    proxy = http_proxy.build_apt_files(machine)
    modules = system.list_modules(backend)
    files("The proxy of apt", proxy, unwanted=[] if proxy else [http_proxy.APT_FILE])
    packages("System packages", f"python{machine.artifacts.environment.python}", *system.list_packages(backend))
    raised_limits("Limits of the kernel")
    at_boot = {
        # The boot reads this file first, so the files of the machine's owner override it. `-` ignores a failure.
        "/etc/sysctl.d/00-k8sfromscratch.conf": [f"-{key} = {value}" for key, value in LIMITS.items()],
        "/etc/sysctl.d/90-k8sfromscratch.conf": [f"{key} = {value}" for key, value in machine.sysctls.items()],
        "/etc/modules-load.d/k8sfromscratch.conf": modules,
        "/etc/sysusers.d/k8sfromscratch.conf": [f'u {user} - "Kubernetes component"' for user in system.USERS],
    }
    files("Kernel settings and users", [File(path, "\n".join(lines) + "\n", PUBLIC) for path, lines in at_boot.items()])
    kernel("Load modules, apply settings", modules, machine.sysctls)
    users("Users of the components", system.USERS)
    environment("Python environment")
