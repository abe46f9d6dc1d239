"""Role of all machines: a timer that renews their certificates (`components.pki.renewal`)."""

from collections.abc import Generator

from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.components.pki.config import RenewFlags
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.facts import Files, Units
from k8sfromscratch.roles.lib.files import announce_files, is_as_wanted, render
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.read_ahead import read_fact, reads
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY, UNIT_MODE, unit
from k8sfromscratch.roles.pki import get_lifetime

NAME = "renew-certificates"
INTERVAL_MAX_S = 3600
RUNS_PER_LIFETIME = 18
"""Six runs fall into the last third of a short lifetime. A worker needs one of its own and one of a master."""
FIRST_RUN_S = 120
"""The first run does not slow down the start of the cluster."""


@role("Renewal", data_defaults=select_defaults("certificate_lifetime_hours"))
def renewal() -> None:
    """Installs the timer. Call it on all machines, after `node` and `rollout`."""
    lifetime_s = round(get_lifetime().total_seconds())
    interval_s = min(INTERVAL_MAX_S, lifetime_s // RUNS_PER_LIFETIME)
    flags = RenewFlags(node_name=node_of(host).name, lifetime=lifetime_s, interval=interval_s)
    first_s = min(FIRST_RUN_S, interval_s)
    timer(
        name="Certificates renew themselves",
        units={
            f"{NAME}.service": unit(f"{NAME}.service.j2", python=PYTHON, argv=flags.argv()),
            f"{NAME}.timer": render(f"systemd/{NAME}.timer.j2", first_s=first_s, interval_s=interval_s),
        },
    )


@reads(
    lambda units: {
        Files: [f"{UNIT_DIRECTORY}/{name}" for name in units],
        Units: [name for name in units if name.endswith(".timer")],
    }
)
@operation()
def timer(units: dict[str, str]) -> Generator[Steps, None, None]:
    """Writes a service and its timer (name → text), and starts the timer."""
    wanted = [File(f"{UNIT_DIRECTORY}/{name}", text, UNIT_MODE, has_secrets=False) for name, text in units.items()]
    (name,) = [each for each in units if each.endswith(".timer")]
    present = read_fact(Files, paths=[file.path for file in wanted])
    found = read_fact(Units, units=[name])[name]
    changed = [file for file in wanted if not is_as_wanted(file, present.get(file.path))]
    if changed or found.needs_reload or not (found.active and found.enabled):
        announce_files(changed, present)
        announce("restart" if found.active else "start", name)
        enable = f"systemctl --quiet --no-reload enable {name}"
        yield Steps(enable, "systemctl daemon-reload", f"systemctl restart {name}", files=changed)
