"""Restarts a virtual machine with the sizes of the cluster file: `python -m k8sfromscratch.provisioning.providers.resize PROVIDER NAME`.

The deployment runs it after it has drained the machine (`provisioning.rollout.reboot`).
"""

import os
import sys

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.command import run_command
from k8sfromscratch.provisioning.providers.table import provider_for


def resize(provider_name: str, name: str) -> int:
    file = loader.load_file(environ={**os.environ, "LAB_PROVIDER": provider_name})
    state_directory = loader.find_state_directory(file)
    # pyinfra's `--data` may have set some of the fixed fields.
    provider = provider_for(loader.parse_existing_spec(file, state_directory), state_directory)
    provider.check_changes()
    machine = provider.spec.machine(name)
    provider.stop(machine)
    provider.ensure(machine)
    return 0


if __name__ == "__main__":
    sys.exit(run_command(lambda: resize(*sys.argv[1:]), StateDirectory.of_lab().path))
