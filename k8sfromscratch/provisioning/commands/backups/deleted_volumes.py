"""`kfs cluster volume deleted`, `recover` and `erase`."""

import argparse
import json
import sys
from datetime import UTC, datetime
from functools import partial

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.backups.partial_restore import check_claim

LIST = "k8sfromscratch.tasks.deleted_volumes"
RECOVER = "k8sfromscratch.tasks.recover_volume"
ERASE = "k8sfromscratch.tasks.erase_volume"
COLUMNS = ("claim", "size", "node", "deleted", "volume")


def list_deleted(arguments: argparse.Namespace) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    with temporary_folder() as folder:
        if status := cluster.run_on_running(LIST, file=folder / "volumes.json"):
            return status
        found = json.loads((folder / "volumes.json").read_text())
    for row in found["volumes"]:
        row["deleted"] = f"{datetime.fromtimestamp(row.pop('deleted_s'), UTC):%Y-%m-%dT%H:%M:%SZ}"
    if arguments.json:
        selection.print_json({"succeeded": True, **found})
        return 0
    if found["volumes"]:
        selection.print_table(found["volumes"], COLUMNS)
    else:
        print("No node keeps a deleted volume.")
    if found["not_reached"]:
        print(f"Not reached: {', '.join(found['not_reached'])}.", file=sys.stderr)
    return 0


def recover(arguments: argparse.Namespace) -> int:
    claim = arguments.new_name and check_claim(arguments.new_name)
    question = (
        f"Bring the deleted volume of {arguments.volume} back to {claim or 'its claim'}? If its own claim has a new volume,"
        " its pods restart, and its present files are kept aside."
    )
    return _run(arguments, question, RECOVER, claim=claim)


def erase(arguments: argparse.Namespace) -> int:
    return _run(arguments, f"Erase the deleted volume of {arguments.volume}? Only a backup can bring it back.", ERASE)


def _run(arguments: argparse.Namespace, question: str, task: str, **more: str) -> int:
    cluster = selection.select(arguments)
    cluster.require_machines()
    run = partial(cluster.run_on_running, task, volume=arguments.volume, **more)
    return selection.run_confirmed(question, arguments, cluster, run)
