"""Restarts a virtual machine with the sizes of the cluster file: `python -m k8sfromscratch.provisioning.providers.resize PROVIDER NAME`.

The deployment runs it after it has drained the machine (`provisioning.rollout.reboot`).
"""

import sys

from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.providers.command import run_command
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for


def resize(home: ClusterHome, provider_name: str, name: str) -> int:
    record = LabRecord.load(home)
    # pyinfra's `--data` may have set some of the fixed fields.
    fixed = record.made_with if record.provider == provider_name else {"provider": provider_name}
    provider = provider_for(load_spec(fixed_fields=fixed), home)
    provider.check_changes()
    provider.stop(machine := provider.spec.machine(name))
    provider.ensure(machine)
    return 0


if __name__ == "__main__":
    sys.exit(run_command(lambda: resize(ClusterHome.of_lab(), *sys.argv[1:]), ClusterHome.of_lab().path))
