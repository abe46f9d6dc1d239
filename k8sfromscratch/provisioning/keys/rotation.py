"""Performs one stage of a rotation of the cluster's keys. `core.lifecycle.rotation` has the stages.

    `begin_stage` ─► an ordinary deployment of the stored stage ─► `end_stage`: wait, then store the next, masters first

pyinfra renders all files before its first operation, so each stage needs its own run. The first run deploys the cluster
as it is, which also upgrades it, and stores the first stage.

A stage ends when this holds:

- trust: `kube-root-ca.crt`, `extension-apiserver-authentication`, token Secrets and the volumes of all pods contain
  both CAs.
- switch: all pods and token Secrets have had a new token for a minute, and etcd contains no Secret with the old key.
- retire: all machines have restarted their services.

A rotation of only the `certificates` has one stage. No stage begins if it would lock something out. The obstacles and
their remedies are:

- a machine is unreachable: repair it, or remove it from the cluster
- a node is not in the list of machines: add it to the file, or remove it from the cluster
- a pod lacks the new CA or a new token: `kubectl describe pod` shows why its volume is not updated; or delete the pod
- a Secret is not encrypted with the new key: allow the update that the message names, for example in your webhook

Many programs read their CA file only at their start. They keep working, because the apiserver also presents the new CA
signed by the old one. This lasts for three rotations. A Docker that pushes to the cluster's registry needs the new
`pki/ca.crt`.

`kfs cluster apply` deploys the present stage, and begins no other. A master that leaves in between has the new keys
too. The next `rotate` therefore ends the interrupted rotation and then performs a new one, of all parts, or of its
parts and those that you name. It does the same after a restore, and after a worker has left with a certificate of the
new CA.
"""

from collections.abc import Sequence
from functools import partial

from k8sfromscratch.components.pki.config import Expectation
from k8sfromscratch.core.lifecycle import rotation
from k8sfromscratch.core.lifecycle.keys import NEXT, KeySet, Part, list_encryption_keys
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, once, run_on_all
from k8sfromscratch.provisioning.cluster.key_directory import create_successors
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.batches import iterate_batches
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.notices import logger, report_progress

WAIT_S = 180
"""Time for each condition. A kubelet updates the volumes of its pods within two minutes."""
REREAD_S = 65
"""Time in which programs read a new token from its file. client-go and our client read it once a minute."""
OBSTACLES_SHOWN = 20


@once
def _read_first_keys(deployment: Deployment) -> KeySet:
    """Returns the keys as they were before the preflight took newer ones from the masters."""
    if (keys := deployment.key_store.read()) is None:
        raise StepFailed(
            f"{deployment.data.pki_directory} contains no keys: create the cluster, or take it over, first",
            code=Code.KEYS_MISSING,
        )
    _require_all_machines(deployment)
    return keys


begin_stage = Procedure("Rotation", check=lambda machine: _read_first_keys(machine.deployment))


def end_stage(names: Sequence[str]) -> Procedure:
    """`names` are the parts to replace. The default is those of the rotation in progress. It is all parts for a new
    rotation, and if a machine has left with the new keys.
    """

    def select_parts(deployment: Deployment) -> tuple[Part, ...]:
        keys = deployment.pki.keys
        if _read_first_keys(deployment).rotation and not keys.rotation:
            return ()  # only the masters knew that it has ended
        try:
            return rotation.select_next_parts(names, keys)
        except ValueError as error:
            raise StepFailed(str(error), code=Code.INVALID_ARGUMENTS) from error

    def run(deployment: Deployment) -> None:
        parts = select_parts(deployment)
        if parts and (following := _advance(deployment, parts).rotation):
            logger.info(f"--> The rotation is not complete: its next stage is `{following.stage}`. Run it again")
        else:
            logger.info("--> The rotation is complete")
            if {*parts} - {"certificates"}:
                deployment.report.notify("Make a new backup: a restore of an earlier one would bring the old keys back")

    return Procedure("Rotation | The next stage", run, check=lambda machine: select_parts(machine.deployment))


def _advance(deployment: Deployment, parts: tuple[Part, ...]) -> KeySet:
    _require_all_machines(deployment)
    keys = deployment.key_store.read()  # a master may have left in this deployment
    assert keys is not None
    _wait_for_conditions(deployment, keys)
    following = rotation.take_step(keys, parts, partial(create_successors, now=deployment.clock.now()))
    # If this process is killed in between, the next run takes the stage from the masters.
    for master in deployment.masters:
        master.remote.write_keys(following)
    deployment.key_store.replace(following)
    return following


def _wait_for_conditions(deployment: Deployment, keys: KeySet) -> None:
    def read_newest(name: str) -> str:
        return keys.files.get(NEXT + name, keys.files[name])

    conditions = rotation.list_conditions(keys.rotation)
    expected = Expectation(
        conditions=tuple(conditions),
        machines=tuple(machine.name for machine in deployment.machines),
        authority=read_newest("ca.crt"),
        front_proxy_authority=read_newest("front-proxy-ca.crt"),
        client_authorities=keys.files["ca.crt"] + keys.files["signer-ca.crt"],
        token_key=keys.files["sa.pub"],
        encryption_key_name=list_encryption_keys(keys.files)[0][0],
    )
    _require(_check(deployment.masters[0], expected, WAIT_S if conditions else 0))
    if set(conditions) - {"secrets"}:
        _renew_tokens(deployment, expected)
    if "tokens" in conditions:
        deployment.clock.sleep(REREAD_S)


def _renew_tokens(deployment: Deployment, expected: Expectation) -> None:
    """A kubelet keeps tokens for most of their lifetime, but only in its memory. Its pods keep running in a restart."""

    def check(machine: Machine, within_s: float = 0) -> list[str]:
        return _check(machine, expected.model_copy(update={"node_name": machine.name}), within_s)

    def restart(machine: Machine) -> None:
        machine.remote.restart_service("kubelet")
        _require(check(machine, WAIT_S))

    stale = [machine for machine, obstacles in run_on_all(check, deployment.active).items() if obstacles]
    done = 0
    for batch in iterate_batches(deployment, stale, is_drained=False):
        report_progress("Renewing the tokens on", [machine.name for machine in batch.machines], done, len(stale))
        done += len(run_on_all(restart, batch.machines))


def _check(machine: Machine, expected: Expectation, within_s: float) -> list[str]:
    return machine.remote.list_rotation_obstacles(
        expected.model_copy(update={"within_s": within_s * machine.data.timeout_factor})
    )


def _require_all_machines(deployment: Deployment) -> None:
    listed = [machine.name for machine in deployment.machines]
    active = [machine.name for machine in deployment.active]
    _require(rotation.find_missing_machines(listed, active))


def _require(obstacles: list[str]) -> None:
    if obstacles:
        hidden = obstacles[OBSTACLES_SHOWN:]
        more = [f"and {len(hidden)} more"] if hidden else []
        title = Code.ROTATION_BLOCKED.mark(
            "the rotation stops before its next stage, and the cluster keeps working. Repair this and run it again:"
        )
        raise StepFailed("\n  - ".join((title, *obstacles[:OBSTACLES_SHOWN], *more)))
