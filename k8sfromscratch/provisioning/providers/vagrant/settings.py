"""Prints the settings that the Vagrantfile needs, as JSON. An invalid setting ends each command of Vagrant."""

import json
import sys
from collections.abc import Callable
from typing import Any

from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.libvirt import box, emulation
from k8sfromscratch.provisioning.providers.libvirt.guests import build_start_script
from k8sfromscratch.provisioning.providers.libvirt.host import start_daemon
from k8sfromscratch.provisioning.providers.libvirt.kvm import is_kvm_working
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import boxes
from k8sfromscratch.provisioning.providers.vagrant.machines import is_libvirt_machine
from k8sfromscratch.provisioning.providers.vagrant.provider import VagrantProvider

NO_SEED = "systemd.mask=lab-seed.service"
"""Our box would unpack its second disk as a seed. With Vagrant, that is an extra disk."""
MACHINE_FIELDS = {"name", "address", "cpus", "memory_mb", "extra_disks"}


def build_settings(provider: VagrantProvider, has_kvm: Callable[[], bool]) -> dict[str, Any]:
    """Also lists the machines that have left the configuration, because Vagrant can remove only those that it knows."""
    spec = provider.spec
    driver = spec.driver
    if driver == "auto":
        driver = "kvm" if has_kvm() else "qemu"
    surplus = map(provider.find_machine, spec.surplus(provider.list_existing()))
    return spec.model_dump(mode="json", include={"name", "management_cidr", "libvirt_uri"}) | {
        "driver": driver,
        "emulated_cpu": emulation.CPU,
        **_describe_box(spec, spec.box or box.name(spec.debian), driver),
        "netmask": str(spec.machine_cidr.netmask),
        "machines": [
            {
                **machine.model_dump(mode="json", include=MACHINE_FIELDS),
                "is_wanted": machine in spec.machines,
                "start_script": build_start_script(machine),
                "earlier_box": _describe_earlier_box(provider, machine.name, driver),
            }
            for machine in (*spec.machines, *surplus)
        ],
    }


def _describe_box(spec: ClusterSpec, name: str, driver: str) -> dict[str, str | None]:
    # Other boxes have a boot loader.
    options = f"{box.get_kernel_options(driver)} {NO_SEED}" if name.startswith(box.PREFIX) else None
    files = {setting: str(file) for setting, file in boxes.locate_boot_files(spec, name).items()}
    return {"box": name, "kernel_options": options, **files}


def _describe_earlier_box(provider: VagrantProvider, machine: str, driver: str) -> dict[str, str | None] | None:
    name = boxes.find_earlier_box(provider, machine)
    return _describe_box(provider.spec, name, driver) if name else None


def main() -> None:
    provider = VagrantProvider.load()
    # Vagrant asks libvirt for the state of existing machines before it runs any hook.
    if any(is_libvirt_machine(provider.variables, name) for name in provider.list_existing()):
        start_daemon(provider.spec.libvirt_uri)
    print(json.dumps(build_settings(provider, is_kvm_working)))


if __name__ == "__main__":
    try:
        main()
    except ProvisioningError as error:
        sys.exit(str(error))
