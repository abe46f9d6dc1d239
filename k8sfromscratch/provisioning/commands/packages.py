"""`kfs cluster packages`: lists the software that a cluster has, as a table or as a software bill of materials (SBOM).

It asks the machines (`machine_tool.packages`), because this host may have another version than they have. It takes no lock
and needs no API. If a machine cannot be read, it prints no list: a scanner would report an incomplete one as clean.

It needs root or sudo without a password. The list has all images of the machines, also unused ones. The names of our
images begin with `localhost/kfs-`. We also build two images with official names: `pause`, and in labs `busybox:latest`.
"""

import argparse
from collections import defaultdict
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from cyclonedx.model.bom import Bom, BomMetaData
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output.json import JsonV1Dot6
from packageurl import PackageURL

from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed

Machines = Mapping[str, Mapping[str, Any]]
"""The results of `machine_tool.packages.read`, by the name of the machine."""


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments, as_applied=True)
    cluster.require_machines(*arguments.nodes)
    names = arguments.nodes or cluster.machine_names

    def read(name: str) -> Any:
        try:
            return Shell(name, SshCommand(name, partial(cluster.build_root_command, name)), 1).call("packages.read")
        except StepFailed as error:
            raise ProvisioningError(f"{error}\nRepair {name}, or name the other machines as arguments.") from error

    with ThreadPoolExecutor() as pool:
        machines = dict(zip(names, pool.map(read, names), strict=True))
    if arguments.cyclonedx:
        print(format_cyclonedx(cluster.name, machines))
    elif arguments.json:
        selection.print_json({"succeeded": True, "machines": machines})
    else:
        selection.print_table(list_rows(machines), ("type", "name", "version", "places"))
    return 0


def list_rows(machines: Machines) -> list[dict[str, str]]:
    """Returns one row for each version of a package or an image, with the machines and images that have it."""
    places: dict[tuple[str, str, str], set[str]] = defaultdict(set)
    for name, machine in machines.items():
        for image in machine["images"]:
            places["image", image["name"], image["digest"].partition(":")[2][:12]].add(name)
        for place in ({**machine, "name": name}, *machine["images"]):
            for url in map(PackageURL.from_string, place["packages"]):
                places[url.type, url.name, url.version or ""].add(place["name"].rpartition("/")[2])
    return [
        {"type": kind, "name": name, "version": version, "places": ", ".join(sorted(found))}
        for (kind, name, version), found in sorted(places.items())
    ]


def format_cyclonedx(cluster: str, machines: Machines) -> str:
    """Returns CycloneDX 1.6 as JSON. The cluster depends on its machines, these on their images, and both on packages."""
    root = Component(name=cluster, type=ComponentType.PLATFORM, bom_ref="cluster")
    bom = Bom(metadata=BomMetaData(component=root))
    known: dict[str, Component] = {}

    def add(reference: str, parts: list[Component], **fields: Any) -> Component:
        if reference not in known:
            known[reference] = Component(bom_ref=reference, **fields)
            bom.components.add(known[reference])
            bom.register_dependency(known[reference], parts)
        return known[reference]

    def add_packages(place: Mapping[str, Any]) -> list[Component]:
        urls = map(PackageURL.from_string, place["packages"])
        return [add(str(url), [], name=url.name, version=url.version, purl=url) for url in urls]

    def add_image(image: Mapping[str, Any]) -> Component:
        name = image["name"]
        digest = image["digest"]
        return add(f"{name} {digest}", add_packages(image), name=name, version=digest, type=ComponentType.CONTAINER)

    for name, machine in machines.items():
        parts = [*add_packages(machine), *map(add_image, machine["images"])]
        bom.register_dependency(root, [add(f"machine {name}", parts, name=name, type=ComponentType.DEVICE)])
    return JsonV1Dot6(bom).output_as_string(indent=2)
