"""Prints the settings that the Vagrantfile needs, as JSON. An invalid setting ends each command of Vagrant."""

import json
import sys
from pathlib import Path
from typing import Any

from k8sfromscratch.lab.providers.base import VM_MASTER_WEIGHT
from k8sfromscratch.lab.providers.libvirt import box
from k8sfromscratch.lab.spec import ClusterSpec, load_spec
from k8sfromscratch.provisioning.errors import SpecError

KVM_DEVICE = Path("/dev/kvm")


def build_settings(spec: ClusterSpec, has_kvm: bool) -> dict[str, Any]:
    weights = {"master": VM_MASTER_WEIGHT, "worker": 1}
    driver = spec.driver if spec.driver != "auto" else "kvm" if has_kvm else "qemu"
    return spec.model_dump(mode="json", include={"name", "box", "memory_mb", "cpus", "management_cidr"}) | {
        "driver": driver,
        # Other boxes have a boot loader.
        "kernel_options": box.get_kernel_options(driver) if spec.box.startswith(box.PREFIX) else None,
        "netmask": str(spec.machine_cidr.netmask),
        "machines": [machine.model_dump(mode="json") | {"weight": weights[machine.role]} for machine in spec.machines],
    }


if __name__ == "__main__":
    try:
        print(json.dumps(build_settings(load_spec(), KVM_DEVICE.exists())))
    except SpecError as error:
        sys.exit(str(error))
