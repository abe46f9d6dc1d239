"""`kfs cluster update`: builds the node bundle in this host's cache again from Debian's present packages.

It changes no machine. The next `apply` of each cluster installs the result, like any other upgrade.

A running pod keeps its crun and its shim of containerd until it is replaced. `apply` refuses to install older programs
than a machine has. `rollback` returns to the earlier programs.
"""

import argparse

from k8sfromscratch.provisioning.artifacts import node_bundle
from k8sfromscratch.provisioning.artifacts.package_changes import describe_changes
from k8sfromscratch.provisioning.commands import selection


def run(arguments: argparse.Namespace) -> int:
    changes = {
        f"{later.kind} {architecture}": describe_changes(earlier.packages, later.packages)
        for architecture, earlier, later in node_bundle.update()
    }
    if arguments.json:
        selection.print_json({"succeeded": True, "layers": changes})
        return 0
    for layer, packages in changes.items():
        print(f"{layer}: {', '.join(packages) or 'up to date'}")
    if changes:
        print("`kfs cluster apply` brings these programs to the machines that lack them.")
    else:
        print("This host has built no programs yet. The next `kfs cluster apply` uses Debian's present packages.")
    return 0
