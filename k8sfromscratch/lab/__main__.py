"""Command line of the lab. `make lab` and `make lab-down` call it.

`up` builds the machines' image and the packages for the nodes, then runs `pyinfra inventories/lab.py
deploy.py`. It shows the progress of each machine. The complete output is in `.lab/logs`.
"""

import sys
from collections.abc import Sequence

from rich.console import Console

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.lab import fixed_fields, lifecycle
from k8sfromscratch.lab.providers.table import provider_for
from k8sfromscratch.lab.spec import ClusterSpec, load_spec
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import LabError, SpecError, describe_os_error
from k8sfromscratch.provisioning.paths import IS_CHECKOUT, ROOT
from k8sfromscratch.provisioning.runner.run import Pyinfra

INTERRUPTED = 130
"""Exit code that shells use for a program that Ctrl-C ended."""

USAGE = """usage: python -m k8sfromscratch.lab COMMAND

Creates and removes a Kubernetes cluster on machines of this host.

  up            create the machines and deploy the cluster, or apply a changed configuration;
                with --discard-volumes, also if that deletes a machine with local volumes
  down          remove the cluster, its machines and everything else that the lab created
  status        list the machines with their state and address
  stop NAME     power a machine off at once
  start NAME    start a machine; a new one has no cluster, for example to try the provider ssh
  kubectl       print the path of kubectl; download it if it is not installed
  kubectl 1.34  the same for a certain release
  helm          print the path of helm; download it if it is not installed

inventories/lab.yaml and the variables LAB_* configure the lab, for example LAB_WORKERS=3.
"""


def up(spec: ClusterSpec, home: ClusterHome, *, discards_volumes: bool = False) -> int:
    if not IS_CHECKOUT:
        raise LabError("this command needs the project's checkout: use `kfs cluster init` and `kfs cluster apply`")
    console = Console(highlight=False, soft_wrap=True)
    provider = provider_for(spec, home)
    pyinfra = Pyinfra(ROOT / provider.inventory, ROOT, home.logs, console)
    outcome = lifecycle.up(provider, pyinfra, ["deploy.py"], {"prune": True, "discard_volumes": discards_volumes})
    if outcome.status == 0:
        console.print(
            f"{outcome.describe_success(spec.name, spec.cni)} Use it with:\n\n    {kubectl.ensure()} --kubeconfig"
            f" {provider.kubeconfig} get nodes\n",
            markup=False,
        )
    return outcome.status


def down(spec: ClusterSpec, home: ClusterHome) -> int:
    if lifecycle.down(provider_for(spec, home)):
        _print_now("The lab is removed: machines, bridge, firewall rules, cgroups, keys and certificates.")
    else:
        _print_now("No lab exists.")
    return 0


def status(spec: ClusterSpec, home: ClusterHome) -> int:
    for name, running in provider_for(spec, home).names().items():
        address = next(
            (str(machine.address) for machine in spec.machines if machine.name == name), "not in the cluster spec"
        )
        print(f"{name}\t{'running' if running else 'stopped'}\t{address}")
    return 0


def _reject_external_machines(spec: ClusterSpec) -> ClusterSpec:
    if commands := spec.provider_class.own_commands:
        raise SpecError(f"with the provider {spec.provider}, use {commands}")
    return spec


def _print_now(text: str) -> None:
    print(text, flush=True)


def main(argv: Sequence[str]) -> int:
    home = ClusterHome.of_lab()
    try:
        match list(argv):
            case ["up"]:
                return up(_reject_external_machines(load_spec()), home)
            case ["up", "--discard-volumes"]:
                return up(_reject_external_machines(load_spec()), home, discards_volumes=True)
            case ["down"]:
                return down(_reject_external_machines(fixed_fields.load_existing_spec(home)), home)
            case [("kubectl" | "helm") as program]:
                print(kubectl.ensure(program))
                return 0
            case ["kubectl", release]:
                print(kubectl.ensure_release(release))
                return 0
            case ["status"]:
                return status(fixed_fields.load_existing_spec(home), home)
            case ["stop", name]:
                spec = fixed_fields.load_existing_spec(home)
                provider_for(spec, home).stop(spec.machine(name), power_off=True)
                return 0
            case ["start", name]:
                spec = fixed_fields.load_existing_spec(home)
                provider_for(spec, home).ensure(spec.machine(name))
                return 0
            case ["-h" | "--help" | "help"]:
                print(USAGE, end="")
                return 0
            case _:
                print(USAGE, end="", file=sys.stderr)
                return 2
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"lab: {describe_os_error(error, home.path)}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("lab: interrupted. Run the command again to continue", file=sys.stderr)
        return INTERRUPTED


if __name__ == "__main__":
    raise_on_signals()
    sys.exit(main(sys.argv[1:]))
