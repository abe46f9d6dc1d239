"""Deploy that performs one stage of a rotation: `pyinfra INVENTORY k8sfromscratch.roles.rotation.rotate`.

    an ordinary deployment of the stored stage ─► wait for its conditions ─► store the next stage, masters first

pyinfra renders all files before its first operation, so each stage needs its own run. The first run deploys the cluster
as it is, which also upgrades it, and stores the first stage. `core.lifecycle.rotation` has the stages.
"""

import json
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cache, partial

from pyinfra import logger
from pyinfra.api import Host
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import host, inventory, state

from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.lifecycle import rotation
from k8sfromscratch.core.lifecycle.keys import NEXT, KeySet, Part, list_encryption_keys
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.keys import create_successors
from k8sfromscratch.roles.cluster import cluster
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.host_data import complete_host_data
from k8sfromscratch.roles.lib.remote import StepFailed, once, run_on
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.pki import get_keys
from k8sfromscratch.roles.pki.copies import write_copy
from k8sfromscratch.roles.pki.directory import read_keys, replace_keys
from k8sfromscratch.roles.preflight import has_passed

WAIT_S = 180
"""Time for each condition. A kubelet updates the volumes of its pods within two minutes."""
REREAD_S = 65
"""Time in which programs read a new token from its file. client-go and our client read it once a minute."""
OBSTACLES_SHOWN = 20
COMPLETE = "--> The rotation is complete"


def rotate(parts: str | Sequence[str] = ()) -> None:
    """Deploys the present stage and stores the next one. Run it until it reports that the rotation is complete.

    `parts` are some of certificates, authorities, service-account and encryption, separated by commas. The default is
    those of the rotation in progress. It is all parts for a new rotation, and if a machine has left with the new keys.
    """
    complete_host_data()
    before = _read_first_keys(host.data.pki_directory)
    if before is None:
        raise PyinfraError(f"{host.data.pki_directory} contains no keys: create the cluster, or take it over, first")
    if missing := _find_missing_machines():
        raise PyinfraError(_describe(missing))
    cluster()
    if not has_passed():
        return
    if before.rotation and not get_keys().rotation:  # only the masters knew that it has ended
        logger.info(COMPLETE)
        return
    names = parts.split(",") if isinstance(parts, str) else parts
    try:
        selected = rotation.select_next_parts([*filter(None, names)], get_keys())
    except ValueError as error:
        raise PyinfraError(str(error)) from error
    _end_stage(selected)


@cache
def _read_first_keys(directory: str) -> KeySet | None:
    """Returns the keys as they were before the preflight took newer ones from the masters."""
    return read_keys(directory)


@role("Rotation")
def _end_stage(parts: tuple[Part, ...]) -> None:
    once(name="The next stage", function=partial(_advance, parts))


def _advance(parts: tuple[Part, ...]) -> None:
    masters = list(inventory.get_group("masters"))
    _require(_find_missing_machines())
    try:
        keys = read_keys(host.data.pki_directory)  # a master may have left in this deployment
        assert keys is not None
        _wait_for_conditions(keys, masters[0])
        following = rotation.take_step(keys, parts, partial(create_successors, now=datetime.now(UTC)))
        # If this process is killed in between, the next run takes the stage from the masters.
        for master in masters:
            write_copy(master, following)
        replace_keys(masters[0].data.pki_directory, following)
    except (LabError, PyinfraError) as error:
        raise StepFailed(str(error)) from error
    if following.rotation:
        logger.info(f"--> The rotation is not complete: its next stage is `{following.rotation.stage}`. Run it again")
    else:
        logger.info(COMPLETE)


def _wait_for_conditions(keys: KeySet, master: Host) -> None:
    def read_newest(name: str) -> str:
        return keys.files.get(NEXT + name, keys.files[name])

    conditions = rotation.list_conditions(keys.rotation)
    expected = Expectation(
        conditions=tuple(conditions),
        machines=tuple(each.data.node_name for each in inventory),
        authority=read_newest("ca.crt"),
        front_proxy_authority=read_newest("front-proxy-ca.crt"),
        client_authorities=keys.files["ca.crt"] + keys.files["signer-ca.crt"],
        token_key=keys.files["sa.pub"],
        encryption_key_name=list_encryption_keys(keys.files)[0][0],
    )
    _require(_check(master, expected, WAIT_S if conditions else 0))
    for machine in inventory if set(conditions) - {"secrets"} else ():
        of_node = expected.model_copy(update={"node_name": machine.data.node_name})
        if _check(machine, of_node, 0):
            # A kubelet keeps tokens for most of their lifetime, but only in its memory. Its pods keep running.
            run_on(machine, "systemctl restart kubelet.service")
            _require(_check(machine, of_node, WAIT_S))
    if "tokens" in conditions:
        time.sleep(REREAD_S)


def _check(machine: Host, expected: Expectation, within_s: float) -> list[str]:
    limited = expected.model_copy(update={"within_s": within_s * (machine.data.get("patience") or 1)})
    command = f"{PYTHON} -m k8sfromscratch.components.pki check"
    # Writing all Secrets of a large cluster takes longer than the wait.
    result = run_on(machine, command, stdin=limited.model_dump_json(), timeout_s=within_s + 3600)
    return list(json.loads(result.stdout))


def _find_missing_machines() -> list[str]:
    deployed = [each.data.node_name for each in state.active_hosts if state.is_host_in_limit(each)]
    return rotation.find_missing_machines([each.data.node_name for each in inventory], deployed)


def _require(obstacles: list[str]) -> None:
    if obstacles:
        raise StepFailed(_describe(obstacles))


def _describe(obstacles: list[str]) -> str:
    more = [f"and {len(obstacles) - OBSTACLES_SHOWN} more"] * (len(obstacles) > OBSTACLES_SHOWN)
    title = "the rotation stops before its next stage, and the cluster keeps working. Repair this and run it again:"
    return "\n  - ".join((title, *obstacles[:OBSTACLES_SHOWN], *more))
