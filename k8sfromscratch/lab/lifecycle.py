"""Creates, updates and removes a lab. `make lab` and `kfs cluster` share these steps."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from k8sfromscratch.lab import fixed_fields, node_image
from k8sfromscratch.lab.providers.base import Provider
from k8sfromscratch.lab.record import LabRecord
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.provisioning.runner.run import Outcome, Pyinfra


def up(provider: Provider, pyinfra: Pyinfra, words: Sequence[str], data: Mapping[str, Any]) -> Outcome:
    """Creates the machines and runs the deployment in `words`. With `prune` in `data`, that removes surplus machines from
    the cluster, and this function then deletes them.
    """
    spec, console = provider.spec, pyinfra.console
    fixed_fields.check(spec, provider.home)
    with provider.home.lock():
        console.print(
            f"Lab {spec.name!r}: {spec.masters} masters, {spec.workers} workers, {spec.provider} machines,"
            f" {spec.runtime}"
        )
        if provider.needs_image_build():
            console.print("This run first builds the image of the machines, which takes some minutes.")
        surplus = spec.surplus(provider.names())
        outcome = pyinfra.run(
            words, {**data, "deletes_machines": True} if surplus else data, partial(_prepare, provider)
        )
        if outcome.status != 0 or pyinfra.has_limit:
            return outcome
        if not data.get("prune"):
            outcome.removals += [each for name in surplus if (each := f"machine {name}") not in outcome.removals]
            return outcome
        for name in surplus:
            console.print(f"Deleting {name}: no longer in the configuration")
            provider.remove(name)
    return outcome


def _prepare(provider: Provider) -> None:
    build = partial(artifacts.ensure, node_image.PYTHONS[provider.spec.debian], monitoring=provider.spec.monitoring)
    steps: tuple[Callable[[], object], ...] = (provider.prepare_deployment, build, kubectl.ensure)
    with ThreadPoolExecutor() as pool:
        for step in [pool.submit(work) for work in steps]:
            step.result()


def down(provider: Provider) -> bool:
    """Removes what the record lists, and the lab's directory. Returns False if the record is empty."""
    with provider.home.lock():
        exists = LabRecord.load(provider.home) != LabRecord()
        if exists:
            provider.tear_down()
        provider.home.remove()
    return exists
