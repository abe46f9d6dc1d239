"""`kfs image load` and `kfs image list`: the container images of a cluster's machines, and of `kfs up --runtime native`."""

import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from rich.console import Console
from rich.filesize import decimal
from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn

from k8sfromscratch.native_runtime.image_archive import ArchivedImage
from k8sfromscratch.provisioning.commands.images.targets import Target, Targets
from k8sfromscratch.provisioning.commands.selection import print_table
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.images.sources import find_images


def load(names: list[str], nodes: Targets, console: Console, tag: str = "") -> int:
    """Copies images to all nodes. Returns the exit code. Raises ProvisioningError before anything is sent if one is not valid."""
    with tempfile.TemporaryDirectory(prefix="kfs-images-") as folder:
        images = find_images(names, Path(folder), _select_architecture(nodes), tag)
        with _show_progress(list(nodes), console) as report, ThreadPoolExecutor(len(nodes)) as pool:
            results = {node: pool.submit(_send, target, images, report(node)) for node, target in nodes.items()}
    failed = False
    for node, result in results.items():
        error = result.exception()
        if error is not None and not isinstance(error, ProvisioningError):
            raise error
        failed = failed or error is not None
        console.print(f"{node}  {error or result.result()}", highlight=False, markup=False, soft_wrap=True)
    for reference in sorted({image.reference for image in images}):
        hint = "; set imagePullPolicy: IfNotPresent, because the default for this tag is Always"
        console.print(f"{reference}{hint if reference.endswith(':latest') else ''}", highlight=False, soft_wrap=True)
    return 1 if failed else 0


def _select_architecture(nodes: Targets) -> str:
    """Returns the processor of the nodes that respond. Raises ProvisioningError if they differ, or if no node responds."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        results = {node: pool.submit(target.read_architecture) for node, target in nodes.items()}
    found = {
        result.result(): node
        for node, result in results.items()
        if not isinstance(result.exception(), ProvisioningError)
    }
    if not found:
        raise ProvisioningError("\n".join(f"{node}: {result.exception()}" for node, result in results.items()))
    if len(found) > 1:
        listed = ", ".join(f"{node} has {architecture}" for architecture, node in found.items())
        raise ProvisioningError(
            f"the nodes have different processors ({listed}): push the images to a registry instead"
        )
    return next(iter(found))


def _send(target: Target, images: list[ArchivedImage], on_progress: Callable[[int, int], None]) -> str:
    began_s = time.monotonic()
    sent = target.send(images, on_progress)
    if sent is None:
        return "is up to date"
    plural = "" if sent.layers == 1 else "s"
    return f"received {sent.layers} layer{plural}, {decimal(sent.size_bytes)}, in {time.monotonic() - began_s:.1f} s"


@contextmanager
def _show_progress(nodes: list[str], console: Console) -> Iterator[Callable[[str], Callable[[int, int], None]]]:
    """Shows a bar for each node on a terminal. Yields a function that returns the callback for a node."""
    columns = (TextColumn("{task.description}"), BarColumn(), DownloadColumn())
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as progress:
        tasks = {node: progress.add_task(node, total=None) for node in nodes}
        yield lambda node: lambda sent, total: progress.update(tasks[node], completed=sent, total=total)


def show_list(nodes: Targets) -> int:
    """Prints the images with their size and their nodes."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        found = dict(zip(nodes, pool.map(lambda target: target.list_images(), nodes.values()), strict=True))
    sizes: dict[str, str] = {}
    places: dict[str, list[str]] = {}
    for node, images in found.items():
        for image in images:
            sizes[image.reference] = image.size
            places.setdefault(image.reference, []).append(node)
    rows = [
        {"image": image, "size": sizes[image], "nodes": "all" if len(names) == len(nodes) else ",".join(names)}
        for image, names in sorted(places.items())
    ]
    print_table(rows, ("image", "size", "nodes"))
    return 0
