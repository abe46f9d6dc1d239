"""Command line of the lab. `make lab` and `make lab-down` call it.

It selects the lab with `inventories/lab.yaml` and LAB_*. `provisioning.providers.cluster` does the work, as it does for `kfs cluster`.
"""

import sys
from collections.abc import Sequence

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.cluster import CheckoutLab
from k8sfromscratch.provisioning.providers.command import run_command
from k8sfromscratch.provisioning.providers.fixed_fields import load_existing_spec, load_spec_for_removal
from k8sfromscratch.provisioning.providers.pools import Machine
from k8sfromscratch.provisioning.providers.spec import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for

USAGE = """usage: python -m k8sfromscratch.provisioning.providers COMMAND

Creates and removes a Kubernetes cluster on machines of this host.

  up            create the machines and deploy the cluster, or apply a changed configuration;
                with --discard-volumes, also if that deletes a machine with local volumes
  down          remove the cluster, its machines and everything else that the lab created
  status        list the machines with their state and address
  stop NAME     power a machine off at once
  start NAME    start a machine; a new one has no cluster, for example to try the provider ssh

inventories/lab.yaml and the variables LAB_* configure the lab, for example LAB_WORKERS=3.
"""


def up(home: ClusterHome, *, discards_volumes: bool) -> int:
    cluster = CheckoutLab(load_spec(), home)
    if cluster.apply(prune=True, discard_volumes=discards_volumes) == 0:
        print(cluster.describe_success())
    return cluster.outcome.status


def down(home: ClusterHome) -> int:
    provider = CheckoutLab(load_spec_for_removal(home), home).provider
    with home.lock():
        if exists := provider.has_state():
            provider.tear_down()
        home.remove()
    removed = "The lab is removed: machines, bridge, firewall rules, cgroups, keys and certificates."
    print(removed if exists else "No lab exists.")
    return 0


def _select_machine(provider: Provider, name: str) -> Machine:
    return provider.find_machine(name) if name in provider.list_existing() else provider.spec.machine(name)


def _run(argv: Sequence[str], home: ClusterHome) -> int:
    match list(argv):
        case ["up"] | ["up", "--discard-volumes"]:
            return up(home, discards_volumes=len(argv) > 1)
        case ["down"]:
            return down(home)
        case ["status"]:
            provider = provider_for(load_existing_spec(home), home)
            addresses = {machine.name: str(machine.address) for machine in provider.spec.machines}
            for name, is_running in provider.names().items():
                state = "running" if is_running else "stopped"
                print(f"{name}\t{state}\t{addresses.get(name, 'not in the cluster spec')}")
        case ["stop", name]:
            provider = provider_for(load_existing_spec(home), home)
            provider.stop(_select_machine(provider, name), power_off=True)
        case ["start", name]:
            provider = provider_for(load_existing_spec(home), home)
            provider.ensure(_select_machine(provider, name))
        case ["-h" | "--help" | "help"]:
            print(USAGE, end="")
        case _:
            print(USAGE, end="", file=sys.stderr)
            return 2
    return 0


def main(argv: Sequence[str]) -> int:
    home = ClusterHome.of_lab()
    return run_command(lambda: _run(argv, home), home.path)


if __name__ == "__main__":
    raise_on_signals()
    sys.exit(main(sys.argv[1:]))
