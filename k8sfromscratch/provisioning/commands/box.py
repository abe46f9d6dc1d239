"""`kfs cluster box`: builds or removes our box for Vagrant. `vagrant up` builds it too, if it needs it."""

import argparse

from k8sfromscratch.provisioning.providers.libvirt import box


def run(arguments: argparse.Namespace) -> int:
    if arguments.remove:
        box.remove()
    else:
        print(f"LAB_BOX={box.add()}")
    return 0
