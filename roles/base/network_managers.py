"""Keeps the services that manage a machine's network and firewall away from the pods' devices and packets.

Each gets files of ours beside its own configuration, so the settings last through its reloads and through reboots.
"""

from collections.abc import Iterable

from k8sfromscratch.provisioning import network_plugins, system
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import PUBLIC, File, render
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import Files, read_fact
from k8sfromscratch.provisioning.operations.files import Steps, select_changed

DEVICES = (*system.LINKS, "veth????????")
"""The plugin `bridge` names each pod's device with eight hexadecimal digits."""


@machine_operation(lambda: {Files: system.NETWORK_MANAGER_FILES})
def network_managers(machine: Machine) -> Commands:
    """Writes the files of each service that runs, and reloads it. A reload that fails is repeated in the next run."""
    wanted = {unit: files for unit, files in _build_files(machine).items() if unit in machine.facts.active_units}
    present = read_fact(machine, Files, system.NETWORK_MANAGER_FILES) if wanted else {}
    changed = {unit: select_changed(machine, files, present) for unit, files in wanted.items()}
    for unit, files in changed.items():
        if files:
            machine.announce("reload", unit)
    for unit, files in changed.items():
        if files:
            paths = " ".join(file.path for file in files)
            yield Steps(f"{{ {system.RELOADS[unit]} || {{ rm -f {paths}; exit 1; }}; }}", files=files)


def _build_files(machine: Machine) -> dict[str, list[File]]:
    devices = DEVICES if machine.settings.cni == "flannel" else (*DEVICES, *network_plugins.DEVICES)
    matches = ",".join(f"interface-name:{device}" for device in devices)
    network_manager = f"[device-k8sfromscratch]\nmatch-device={matches}\nmanaged=0\n"
    networkd = f"[Match]\nName={' '.join(devices)}\n\n[Link]\nUnmanaged=yes\n"
    nodes = [address for node in machine.deployment.machines for address in (node.address, *node.ips)]
    sources = [*map(str, machine.settings.pod_ranges), *dict.fromkeys(nodes)]
    return {
        system.NETWORK_MANAGER: [File(system.NETWORK_MANAGER_FILE, network_manager, PUBLIC)],
        system.NETWORKD: [File(system.NETWORKD_FILE, networkd, PUBLIC)],
        system.FIREWALLD: [
            _build_ipset(system.FIREWALLD_IPSETS[0], "inet", (source for source in sources if ":" not in source)),
            _build_ipset(system.FIREWALLD_IPSETS[1], "inet6", (source for source in sources if ":" in source)),
            File(system.FIREWALLD_ZONE, render("firewalld/zone.xml"), PUBLIC),
        ],
    }


def _build_ipset(path: str, family: str, entries: Iterable[str]) -> File:
    return File(path, render("firewalld/ipset.xml.j2", family=family, entries=entries), PUBLIC)
