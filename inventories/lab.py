"""pyinfra inventory of the local lab: `pyinfra inventories/lab.py deploy.py`.

`lab.yaml` in this folder and LAB_* configure the machines, and `group_data/` contains the data for the roles. pyinfra
evaluates this file more than once, so it must not have side effects.
"""

from k8sfromscratch.lab.spec import load_spec
from k8sfromscratch.provisioning.errors import SpecError

try:
    _spec = load_spec()
except SpecError as _error:
    raise SystemExit(str(_error)) from None
if _commands := _spec.provider_class.own_commands:
    raise SystemExit(f"with the provider {_spec.provider}, use {_commands}, or {_spec.provider_class.inventory}")

masters = [f"@lab/{machine.name}" for machine in _spec.machines if machine.role == "master"]
workers = [f"@lab/{machine.name}" for machine in _spec.machines if machine.role == "worker"]
