"""Prints the settings that the Vagrantfile needs, as JSON. An invalid setting ends each command of Vagrant."""

import json
import sys
from collections.abc import Callable
from typing import Any

from k8sfromscratch.lab.providers.libvirt import box, emulation
from k8sfromscratch.lab.providers.libvirt.guests import build_start_script
from k8sfromscratch.lab.providers.libvirt.kvm import is_kvm_working
from k8sfromscratch.lab.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.provisioning.errors import LabError

NO_SEED = "systemd.mask=lab-seed.service"
"""Our box would unpack its second disk as a seed. With Vagrant, that is an extra disk."""
MACHINE_FIELDS = {"name", "address", "cpus", "memory_mb", "extra_disks"}


def build_settings(provider: VagrantProvider, has_kvm: Callable[[], bool]) -> dict[str, Any]:
    """Also lists the machines that have left the configuration, because Vagrant can remove only those that it knows."""
    spec = provider.spec
    driver = spec.driver if spec.driver != "auto" else "kvm" if has_kvm() else "qemu"
    surplus = map(provider.find_machine, spec.surplus(provider.list_existing()))
    return spec.model_dump(mode="json", include={"name", "box", "management_cidr", "libvirt_uri"}) | {
        "driver": driver,
        "emulated_cpu": emulation.CPU,
        # Other boxes have a boot loader.
        "kernel_options": f"{box.get_kernel_options(driver)} {NO_SEED}" if spec.box.startswith(box.PREFIX) else None,
        "netmask": str(spec.machine_cidr.netmask),
        "machines": [
            {
                **machine.model_dump(mode="json", include=MACHINE_FIELDS),
                "is_wanted": machine in spec.machines,
                "start_script": build_start_script(machine),
            }
            for machine in (*spec.machines, *surplus)
        ],
    }


if __name__ == "__main__":
    try:
        print(json.dumps(build_settings(VagrantProvider.load(), is_kvm_working)))
    except LabError as error:
        sys.exit(str(error))
