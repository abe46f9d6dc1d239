"""`kfs cluster restore`: returns the cluster to a backup, on the machines of the cluster file.

open the backup ─► ask ─► the deploy `restore` checks all, and replaces data and keys ─► `apply` starts the cluster
"""

import argparse
import shlex
import sys
import time
from contextlib import closing

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.backup import archive
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.backups import partial_restore
from k8sfromscratch.provisioning.commands.backups.backup import ask_passphrase
from k8sfromscratch.provisioning.commands.backups.choice import fetch_backups
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile

RESTORE = "k8sfromscratch.tasks.restore"


def run(arguments: argparse.Namespace) -> int:
    if arguments.backup and arguments.at:
        raise SpecError("--at chooses a scheduled backup: omit it or the file", code=Code.INVALID_ARGUMENTS)
    if arguments.namespace is not None or arguments.claim is not None:
        return partial_restore.run(arguments)
    if arguments.new_name:
        raise SpecError("--as needs --namespace or --claim", code=Code.INVALID_ARGUMENTS)
    if arguments.backup:
        return _restore_cluster(arguments)
    with closing(fetch_backups(selection.select(arguments), arguments.at)) as files:
        arguments.backup = next(files)
        return _restore_cluster(arguments)


def _restore_cluster(arguments: argparse.Namespace) -> int:
    passphrase = ask_passphrase(arguments.backup)
    with open_backup(arguments.backup, arguments.identity, passphrase) as backup:
        saved = backup.folder / archive.CLUSTER_FILE
        file = selection.find_default_file()
        if not (arguments.file or arguments.name or file.exists()) and saved.exists():
            text = ClusterFile.read(saved, is_copy=True).build_original()
            with archive.create_file(file) as output:
                output.write(text.encode())
            print(f"Wrote the backup's {file}. For other machines, answer no and edit it.", file=sys.stderr)
    cluster = selection.select(arguments)
    cluster.variables |= passphrase
    cluster.check_deployment()
    bundle = selection.read_bundle(arguments, cluster)
    claims = [volume.claim for volume in backup.manifest.volumes.values()]
    claims += [volume.claim for volume in backup.manifest.copies.values() if volume.last]
    volumes = (
        f"also in the volumes of {', '.join(claims)}"
        if claims and not arguments.keep_volumes
        else "and volumes stay as they are"
    )
    question = (
        f"Return the cluster {cluster.name} ({', '.join(cluster.machine_names)}) to the backup of"
        f" {backup.manifest.cluster} from {backup.manifest.created:%Y-%m-%d %H:%M:%S %Z}? All later changes are undone,"
        f" {volumes}."
    )
    if not selection.confirm(question, arguments):
        return selection.NOT_CONFIRMED
    began_s = time.monotonic()
    with temporary_folder() as folder:
        problems_file = folder / "problems"
        status = cluster.run_task(
            RESTORE,
            host_data=bundle | selection.read_consents(arguments),
            file=arguments.backup,
            identity=arguments.identity,
            replace_keys=arguments.replace_keys,
            keep_volumes=arguments.keep_volumes,
            ignore_addresses=arguments.ignore_address,
            problems_file=problems_file,
        )
        problems = problems_file.read_text() if problems_file.exists() else ""
    if status != 0:
        return status
    unreachable = cluster.outcome.unreachable
    limit = [name for name in cluster.machine_names if name not in unreachable] if unreachable else []
    if cluster.apply(limit=limit, **bundle) != 0:
        option = f" --limit {','.join(limit)}" if limit else ""
        if problems:
            print(problems, file=sys.stderr)
        print(f"The data are restored. `kfs cluster apply{option}` continues from here.", file=sys.stderr)
        return selection.FAILED
    if unreachable:
        print(f"Not reached: {', '.join(sorted(unreachable))}. Run `kfs cluster apply` when they are back.")
    if problems:
        raise ProvisioningError(f"the cluster {cluster.name} runs again: {problems}")
    print(
        f"The cluster {cluster.name} is restored after {time.monotonic() - began_s:.1f} s. Use it with:\n\n"
        f"    export KUBECONFIG={shlex.quote(str(cluster.kubeconfig))}\n"
    )
    return 0
