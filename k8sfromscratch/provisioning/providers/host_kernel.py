"""Prepares the kernel that machines share with their host, if they are containers. Such machines cannot run modprobe.

Each start of a machine does this, so it also happens after a reboot of the host. Nothing is undone later, because other
programs may rely on it by then.
"""

from pathlib import Path

from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.shell import attempt

LOAD_MODULE = ("ip", "link", "show")
"""A request for an unknown network device lets the kernel load the module with this name. Unlike modprobe, this also
works in a container, which lacks the files of the modules.
"""
BRIDGE_FILTER = Path("/proc/sys/net/bridge")
SIGNS = {
    "br_netfilter": BRIDGE_FILTER,
    "nf_conntrack": Path("/sys/module/nf_conntrack"),
    "overlay": Path("/sys/module/overlay"),
    "vxlan": Path("/sys/module/vxlan"),
}
"""The path that exists if a module is loaded or built in. The other modules have none."""
INOTIFY_MINIMA = {
    # Each machine's systemd, containerd and kubelet need some. The kernel's default, 128 per user, is for the whole
    # host.
    "fs/inotify/max_user_instances": 4096,
    "fs/inotify/max_user_watches": 524288,
}


def prepare(backend: str) -> None:
    """Loads the modules of a cluster with this backend, and raises the limits. Raises MissingTool."""
    had_filter = BRIDGE_FILTER.exists()
    for module in system.list_modules(backend):
        if module not in SIGNS or not SIGNS[module].exists():
            attempt([*LOAD_MODULE, module])
    if not had_filter:
        # The module would subject all bridges of this host to its firewall. Each machine has its own settings.
        for setting in BRIDGE_FILTER.glob("bridge-nf-call-*"):
            setting.write_text("0")
    if missing := [module for module, sign in SIGNS.items() if not sign.exists()]:
        raise MissingTool(
            f"this host's kernel cannot load the modules {', '.join(missing)}, which the machines need: `modprobe"
            f" {missing[0]}` shows the cause. After an update of the kernel, reboot first",
            code=Code.KERNEL_FEATURE_MISSING,
        )
    for key, minimum in INOTIFY_MINIMA.items():
        if int(read_sysctl(key)) < minimum:
            set_sysctl(key, str(minimum))


def read_sysctl(key: str) -> str:
    return Path("/proc/sys", key).read_text().strip()


def set_sysctl(key: str, value: str) -> None:
    Path("/proc/sys", key).write_text(value)
