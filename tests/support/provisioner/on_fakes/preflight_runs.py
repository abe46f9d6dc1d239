"""Helpers that several tests share. Subject: on fakes, preflight runs."""

from typing import Any

from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.preflight.checks import preflight
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import refuse


def check(
    site: Site, absent: dict[str, Presence] | None = None, *, is_restore: bool = False, **options: Any
) -> ObservedCluster:
    """`absent` are the machines of a lab that a dry run does not create or start."""

    def run() -> None:
        site.deployment.is_before_restore = is_restore
        for machine in site.deployment.machines:
            if absent and machine.name in absent:
                vars(machine.remote)["_presence"] = absent[machine.name]
        preflight.check(site.deployment.masters[0])

    site.run(run, **options)
    return observe_cluster(site.deployment)


def reject(site: Site, problem: str, **options: Any) -> str:
    def run() -> None:
        check(site, **options)

    return refuse(site, problem, run)
