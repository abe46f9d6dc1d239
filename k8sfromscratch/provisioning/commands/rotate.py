"""`kfs cluster rotate`: replaces certificates and keys. It runs `tasks.rotate` until no stage is left."""

import argparse
import sys
from pathlib import Path

from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.core.lifecycle.rotation import find_useful_rotation, select_next_parts
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError

DEPLOY = "k8sfromscratch.tasks.rotate"
TITLES = {
    None: "Deploying the cluster as it is, and creating the new keys",
    "trust": "Stage trust: machines and pods accept the old and the new keys",
    "switch": "Stage switch: machines and pods use the new keys",
    "retire": "Stage retire: the cluster rejects the old keys",
}
EFFECTS = {
    "certificates": "all certificates get new keys",
    "authorities": "copies of kubeconfigs, and certificates that the cluster has signed for users, stop working",
    "service-account": "tokens that were copied out of the cluster stop working",
    "encryption": "all Secrets are written again",
}


def run(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    keys = _read_keys(cluster.name, cluster.directory)
    running = find_useful_rotation(keys)
    if keys.rotation and not running:
        print(
            "A machine has left with the new keys of the interrupted rotation. A new one follows it.", file=sys.stderr
        )
    try:
        parts = select_next_parts(arguments.parts, keys)
    except ValueError as error:
        raise SpecError(str(error)) from error
    effects = "".join(f"  {part}: {EFFECTS[part]}\n" for part in parts)
    if not running and not selection.confirm(f"Keys of {cluster.name}:\n{effects}Replace them?", arguments):
        return selection.report_refusal(arguments, name=cluster.name)
    cluster.check_host()
    while True:
        print(TITLES[keys.rotation.stage if keys.rotation else None], file=sys.stderr, flush=True)
        status = cluster.run_deploy(DEPLOY, parts=list(parts))
        before = keys
        keys = _read_keys(cluster.name, cluster.directory)
        if status == 0 and keys.step == before.step:
            raise ProvisioningError(f"the stage has not ended: see {cluster.outcome.log}, and run the command again")
        if status != 0 or not keys.rotation:
            break
    if arguments.json:
        stage = keys.rotation.stage if keys.rotation else None
        selection.print_json(cluster.describe_outcome() | {"parts": parts, "stage": stage})
    elif status == 0:
        print(f"Replaced: {', '.join(parts)}. The old keys are in {cluster.directory / 'pki' / 'retired'}.")
    return status


def _read_keys(name: str, directory: Path) -> KeySet:
    keys = read_key_set(directory / "pki")
    if keys is None:
        raise ProvisioningError(f"the cluster {name} has no keys in {directory}: run `kfs cluster apply`")
    return keys
