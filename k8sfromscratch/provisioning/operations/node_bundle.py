"""Installs layers of the node bundle. Each has its own directory, so a new one does not affect running programs."""

from collections.abc import Sequence

from pyinfra.api import FileUploadCommand

from k8sfromscratch.machine_tool.layout import LAYER_STAMP, LAYERS, UPLOADS
from k8sfromscratch.provisioning.artifacts.node_bundle import Layer
from k8sfromscratch.provisioning.artifacts.package_changes import describe_changes
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import FilteredItems, read_fact
from k8sfromscratch.provisioning.operations.files import Steps


class IntactLayers(FilteredItems):
    """The directories that are complete, and in which no file has been changed or deleted."""

    def command(self, items: Sequence[str]) -> str:
        changed = f"find $layer -name __pycache__ -prune -o -newer $layer/{LAYER_STAMP} -print"
        is_intact = f'[ -e $layer/{LAYER_STAMP} ] && [ -z "$({changed})" ]'
        return f"for layer in {' '.join(items)}; do if {is_intact}; then echo $layer; fi; done"


@machine_operation(lambda *wanted: {IntactLayers: [layer.root for layer in wanted]})
def bundle_layers(machine: Machine, *wanted: Layer) -> Commands:
    """Unpacks the layers that are missing or damaged. An archive that is damaged itself leaves nothing behind."""
    intact = read_fact(machine, IntactLayers, [layer.root for layer in wanted])
    missing = [layer for layer in wanted if layer.root not in intact]
    for layer in missing:
        changes = describe_changes(machine.installation.release.packages, layer.packages)
        machine.announce("install", layer.root, ", ".join(changes) or "programs from Debian's packages")
    if missing:
        yield Steps(f"mkdir -p {LAYERS}")  # /opt may be missing
    for layer in missing:
        archive = UPLOADS + layer.archive.name
        yield FileUploadCommand(str(layer.archive), archive)
        yield Steps(*build_unpack_commands(layer, archive))


def build_unpack_commands(layer: Layer, archive: str) -> list[str]:
    fresh = f"{layer.root}.new"
    compiling = f"{layer.root}/usr/bin/python3.* -m compileall -q -j 0 {layer.root}/{layer.uncompiled}"
    return [
        f"rm -rf {fresh}",
        f"mkdir -p {fresh}",
        f"{{ tar -xzmf {archive} -C {fresh} && rm {archive} || {{ rm -rf {fresh} {archive}; exit 1; }}; }}",
        f"rm -rf {layer.root}",
        f"mv {fresh} {layer.root}",
        *([compiling] if layer.uncompiled else []),
        f"sync --file-system {layer.root}",  # a power failure could otherwise leave the stamp with empty files
        f"touch {layer.root}/{LAYER_STAMP}",
    ]
