"""The subcommands of `kfs cluster` with their arguments.

Each names the function in this package that runs it, which gets the parsed arguments and returns the exit code. Only the
module of the chosen function is imported, so that `--help` also works without the packages of the provisioner.
"""

import argparse
import os
import re
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

from k8sfromscratch.command_options import add_report_formats, drop_separator
from k8sfromscratch.provisioning.commands.selection import FILE_NAME, HAS_CHANGES

Parser = argparse.ArgumentParser


def add_arguments(parser: Parser) -> None:
    parser.epilog = "Exit codes: 0 success, 1 failure, 2 invalid arguments or file, 3 not confirmed, 130 interrupted."
    parser.set_defaults(needs_machines=True)
    group = parser.add_subparsers(required=True, metavar="SUBCOMMAND")
    for add in (_add_init, _add_deployment, _add_power, _add_snapshot, _add_access, _add_keys, _add_files):
        add(group)


def _add(group: Any, name: str, function: str, summary: str, *shared: Callable[[Parser], None]) -> Parser:
    """Adds a subcommand that runs `MODULE:FUNCTION`, a module of this package. `summary` is its line in `--help`
    and in the generated reference. `shared` adds the arguments that several subcommands have.
    """
    parser: Parser = group.add_parser(name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.")
    parser.set_defaults(run_subcommand=lambda arguments: resolve_name(f"{__package__}.{function}")(arguments))
    for add in shared:
        add(parser)
    return parser


def _add_init(group: Any) -> None:
    init = _add(group, "init", "init:run", "write a cluster file", _add_json)
    init.add_argument("-f", "--file", type=Path, default=Path(FILE_NAME), help="(default: %(default)s)")
    init.add_argument(
        "--name", type=_parse_name, help="name of the cluster (default: kfs, with a number if that exists)"
    )
    init.add_argument(
        "--provider",
        help="what the machines are: docker, nspawn, libvirt, vagrant, or ssh for your own (default: ssh if --masters"
        " has addresses, otherwise one that works on this host)",
    )
    for role in ("masters", "workers"):
        init.add_argument(
            f"--{role}", metavar="N|ADDRESSES", help=f"number of {role}, or their addresses, separated by commas"
        )
    init.add_argument("--ssh-user", metavar="USER", help="user on your own machines: root, or one with sudo")
    init.add_argument("--ssh-key", type=Path, metavar="FILE", help="private key (default: those that ssh uses)")
    init.add_argument("--force", action="store_true", help="replace an existing file")


def _add_deployment(group: Any) -> None:
    summary = "list what `apply` would change, and change nothing"
    plan = _add(group, "plan", "plan:run", summary, add_cluster, _add_scope, _add_bundle, _add_json)
    plan.add_argument("--diff", action="store_true", help="show the changed lines of files, without secrets")
    plan.add_argument("--prune", action="store_true", help="show what `apply --prune` would do")
    plan.add_argument("--exit-code", action="store_true", help=f"exit with {HAS_CHANGES} if there are changes")
    plan.add_argument("--out", type=Path, metavar="FILE", help="save the plan for `apply --plan`")
    plan.add_argument(
        "--kubeconfig",
        type=Path,
        metavar="FILE",
        help="plan without SSH and keys, as a user with the role `plan`: compare the files with the last deployment",
    )

    summary = "create the cluster, or change it so that it matches the file"
    apply = _add(group, "apply", "apply:run", summary, add_cluster, _add_scope, _add_bundle, _add_yes, _add_json)
    apply.add_argument("--prune", action="store_true", help="remove machines and objects that have left the file")
    apply.add_argument("--timings", action="store_true", help="print how long each phase has taken on each machine")
    apply.add_argument(
        "--plan", type=Path, metavar="FILE", help="apply a file of `plan --out`, or refuse if anything has changed"
    )

    summary = "list the deployments: their users, commits and changes"
    history = _add(group, "history", "history:run", summary, add_cluster, _add_json)
    history.add_argument("number", nargs="?", type=int, metavar="NUMBER", help="list the changes of this deployment")

    summary = "test the cluster from end to end, and name the cause and the remedy of each failure"
    check = _add(group, "check", "check.check:run", summary, add_cluster, add_report_formats, _allow_processes)
    check.add_argument("--test-alert", action="store_true", help="also send an alert to the receivers of `alerts`")

    summary = "drain and reboot the machines in safe batches"
    reboot = _add(group, "reboot", "maintenance:reboot", summary, add_cluster, _add_yes, _add_json, _add_nodes)
    reboot.add_argument("--update", action="store_true", help="install the system's updates before each reboot")
    _add_dry_run(reboot)

    _add_volume(_add(group, "volume", "", "move local volumes, and recover deleted ones"))

    summary = "return to the version before the last upgrade"
    _add(group, "rollback", "maintenance:roll_back", summary, add_cluster, _add_yes, _add_json)

    summary = "remove the cluster with all its data; own machines remain, without our software"
    destroy = _add(group, "destroy", "destroy:run", summary, add_cluster, _add_yes, _add_json, _allow_processes)
    destroy.add_argument(
        "--skip-unreachable",
        action="store_true",
        help="continue if own machines or libvirt hosts cannot be reached; they keep the software and their keys",
    )
    destroy.add_argument(
        "--if-exists",
        action="store_true",
        help="succeed if this host has no state of the cluster, instead of searching for its machines",
    )


def _add_dry_run(parser: Parser) -> None:
    parser.add_argument(
        "--dry-run", action="store_true", help="list the steps and the workloads that they interrupt; change nothing"
    )


def _add_volume(parser: Parser) -> None:
    actions = parser.add_subparsers(required=True, metavar="ACTION")
    summary = "move the local volume of a claim to another node; its pods stop for the last changes"
    move = _add(actions, "move", "maintenance:move_volume", summary, add_cluster, _add_yes, _add_json)
    move.add_argument("claim", metavar="CLAIM", help="NAMESPACE/NAME, or the name of a claim in the namespace default")
    move.add_argument("node", nargs="?", default="", metavar="NODE", help="default: the suitable node with most room")
    move.add_argument(
        "--class",
        dest="storage_class",
        choices=("shared", "local-path"),
        default="",
        help="move it to this class instead",
    )
    _add_dry_run(move)

    module = "backups.deleted_volumes"
    summary = "list the deleted volumes; a node keeps them for seven days, or until it needs their space"
    _add(actions, "deleted", f"{module}:list_deleted", summary, add_cluster, _add_json)
    summary = "bring a deleted volume back to its claim, which is created if it is missing"
    recover = _add(actions, "recover", f"{module}:recover", summary, add_cluster, _add_yes, _add_json)
    recover.add_argument("--as", dest="new_name", default="", metavar="CLAIM", help="another claim, as NAMESPACE/NAME")
    erase = _add(actions, "erase", f"{module}:erase", "erase a deleted volume now", add_cluster, _add_yes, _add_json)
    for action in (recover, erase):
        action.add_argument("volume", metavar="CLAIM", help="NAMESPACE/NAME of its claim, or the name of the volume")


def _add_power(group: Any) -> None:
    summary = "list the clusters of this user, also those of `kfs up --name`"
    _add(group, "list", "listing:run", summary, _add_json, _allow_processes)

    summary = "shut the machines of a lab down, or end the process of `kfs up`; the data remains"
    stop = _add(group, "stop", "power:stop", summary, add_cluster, _add_json, _allow_processes, _add_nodes)
    stop.add_argument("--power-off", action="store_true", help="stop the machines at once, as a power failure does")

    summary = "start a stopped cluster, and wait until it is ready"
    _add(group, "start", "power:start", summary, add_cluster, _add_json, _allow_processes, _add_nodes)

    summary = "create and start machines of a lab, without deploying a cluster to them"
    _add(group, "boot", "power:boot", summary, add_cluster, _add_json, _add_nodes)

    summary = "run until it is stopped: fence, start and replace failed machines, and resize the pools that have `max`"
    watch = _add(group, "watch", "watch:run", summary, add_cluster)
    watch.add_argument("--print-unit", action="store_true", help="print a systemd unit that runs this command")
    watch.add_argument(
        "--shrink-after",
        type=_parse_seconds,
        default=600,
        metavar="SECONDS",
        help="remove a machine of a pool after it has been spare for this time (default: %(default)s)",
    )

    box = _add(group, "box", "box:run", "build a box for Vagrant from Debian's packages, and print its name")
    box.add_argument("--remove", action="store_true", help="remove all such boxes instead, after `vagrant destroy`")


def _parse_seconds(text: str) -> int:
    if not re.fullmatch(r"[1-9][0-9]{0,8}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is no positive number of seconds")
    return int(text)


def _add_snapshot(group: Any) -> None:
    snapshot = _add(group, "snapshot", "", "save the machines of a lab, restore them, or export them to a file")
    actions = snapshot.add_subparsers(required=True, metavar="ACTION")
    for name, function, metavar, summary in (
        ("save", "save", "NAME", "copy the machines; libvirt pauses them, other providers restart them"),
        ("restore", "restore", "NAME|FILE", "replace the cluster with a snapshot, or create it from an exported file"),
        ("export", "export", "NAME", "write a snapshot to a file, which contains the cluster's keys"),
        ("list", "show_list", "", "list the snapshots of the cluster"),
        ("delete", "delete", "NAME", "delete a snapshot; `destroy` keeps them"),
    ):
        action = _add(actions, name, f"snapshot:{function}", summary, add_cluster, _add_json)
        if metavar:
            action.add_argument("snapshot", metavar=metavar, help="the snapshot")
            _add_yes(action)
    actions.choices["export"].add_argument("output", type=Path, metavar="FILE", help="the file to write")


def _add_access(group: Any) -> None:
    ssh = _add(group, "ssh", "foreground:run_ssh", "open a shell on a machine, or run a command there", add_cluster)
    ssh.add_argument("node", metavar="NODE", help="name of the machine")
    ssh.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="COMMAND",
        help="a command for the machine's shell; its exit code becomes that of kfs",
    )

    summary = "print the administrator's kubeconfig, or add its context to yours"
    kubeconfig = _add(group, "kubeconfig", "kubeconfig:run", summary, add_cluster, _add_json, _allow_processes)
    output = kubeconfig.add_mutually_exclusive_group()
    output.add_argument("--path", action="store_true", help="print only the path of the file")
    output.add_argument(
        "--merge",
        action="store_true",
        help="add the context kfs-NAME to the first file in $KUBECONFIG or to ~/.kube/config, and select it",
    )
    output.add_argument("--user", metavar="NAME", help="print a new kubeconfig for this name of the setting `users`")

    summary = "run kubectl with the cluster's kubeconfig"
    kubectl = _add(group, "kubectl", "foreground:run_kubectl", summary, add_cluster, _allow_processes)
    kubectl.add_argument(
        "words",
        nargs=argparse.REMAINDER,
        metavar="ARGUMENT",
        help="arguments of kubectl; they begin with the first word that is no option of this command",
    )
    # argparse would reject kubectl's options before its first word, such as `-n kube-system`.
    parse = kubectl.parse_known_args
    vars(kubectl)["parse_known_args"] = lambda words, namespace: parse(_separate(words), namespace)


def _separate(words: list[str]) -> list[str]:
    """Returns the words with `--` after our own options."""
    end = 0
    while end < len(words) and re.fullmatch(r"-f.*|--(file|name)(=.*)?|-h|--help", words[end]):
        end += 2 if words[end] in ("-f", "--file", "--name") else 1
    return [*words[:end], "--", *drop_separator(words[end:])]


def _add_keys(group: Any) -> None:
    from k8sfromscratch.core.lifecycle.keys import PARTS  # imported here, because `kfs up` imports this package

    summary = "replace the certificates, the CAs, and the keys of tokens and Secrets"
    rotate = _add(group, "rotate", "rotate:run", summary, add_cluster, _add_yes, _add_json)
    rotate.add_argument("parts", nargs="*", metavar="PART", help=f"some of {', '.join(PARTS)} (default: all)")

    _add_backup(_add(group, "backup", "", "create, list, fetch and verify encrypted backups"))

    summary = "restore a namespace, a claim, or the whole cluster on the same or on new machines"
    restore = _add(group, "restore", "backups.restore:run", summary, add_cluster, _add_identity, _add_bundle, _add_yes)
    _add_downgrade(restore)
    restore.add_argument("--keep-volumes", action="store_true", help="do not restore the files of volumes")
    restore.epilog = f"Without {FILE_NAME}, -f and --name, it writes and uses the backup's cluster file."
    restore.add_argument("backup", type=Path, nargs="?", metavar="FILE", help="default: the newest scheduled backup")
    restore.add_argument("-n", "--namespace", help="restore only this namespace, while the cluster keeps running")
    restore.add_argument("--claim", metavar="CLAIM", help="restore only the files of the claim NAMESPACE/NAME")
    restore.add_argument(
        "--as", dest="new_name", default="", metavar="NAME", help="another name for the namespace or claim"
    )
    restore.add_argument(
        "--at",
        type=_parse_time,
        metavar="TIME",
        help="use the last backup before this time, such as '2027-03-01 14:00'; without an offset, it is local time",
    )
    restore.add_argument(
        "--replace-keys", action="store_true", help="accept a backup with other keys than the machines'"
    )
    restore.add_argument(
        "--ignore-address",
        action="append",
        default=[],
        metavar="ADDRESS",
        help="the address of an earlier master that another cluster now uses",
    )

    summary = "get the keys of a running cluster, to manage it from this computer"
    take = _add(group, "take-over", "maintenance:take_over", summary, add_cluster, _add_identity)
    take.add_argument("--backup", type=Path, metavar="FILE", help="read the keys from a backup, not from the masters")
    take.add_argument(
        "--user",
        metavar="NAME",
        help="this computer's name in the history and the audit log (default: KFS_USER, or LOGIN@HOST)",
    )


def _parse_time(text: str) -> datetime:
    try:
        return datetime.fromisoformat(text.strip()).astimezone()
    except (ValueError, OverflowError):
        raise argparse.ArgumentTypeError(
            f"{text!r} is no time such as '2027-03-01 14:00' or 20270301T130000Z"
        ) from None


def _add_backup(parser: Parser) -> None:
    parser.epilog = (
        "A backup contains the objects, the keys and the cluster file. Scheduled ones also have the local volumes."
    )
    actions = parser.add_subparsers(required=True, metavar="ACTION")

    keygen = _add(
        actions,
        "keygen",
        "backups.backup:create_key",
        "write a private key for backups, and print its public key",
    )
    keygen.add_argument("identity", type=Path, metavar="FILE", help="the new file")

    create = _add(actions, "create", "backups.backup:create", "write a backup to a file on this computer", add_cluster)
    create.add_argument("backup", type=Path, nargs="?", metavar="FILE", help="default: CLUSTER_TIME.tar.gz.age")
    create.add_argument(
        "-r",
        "--recipient",
        action="append",
        default=[],
        metavar="KEY",
        help="public key of age or SSH; by default those of the setting `backups`, or else a passphrase",
    )
    create.add_argument(
        "--final", action="store_true", help="stop the apiservers first, for a move without lost writes"
    )
    create.add_argument("--volumes", action="store_true", help="include the files of local volumes")
    create.add_argument(
        "--stop-pods", action="store_true", help="stop the pods of each volume while its files are read"
    )

    listing = _add(actions, "list", "backups.backup:read_stored", "list the scheduled backups", add_cluster)
    listing.set_defaults(fetch="")

    summary = "copy a scheduled backup into the working directory"
    fetch = _add(actions, "fetch", "backups.backup:read_stored", summary, add_cluster)
    fetch.add_argument("fetch", nargs="?", default="latest", metavar="NAME", help="default: the newest one")

    summary = "start an embedded cluster from a backup, and report what it contains"
    verify = _add(actions, "verify", "backups.backup:verify", summary, _add_identity, _add_json)
    verify.add_argument("backup", type=Path, metavar="FILE")

    summary = "unpack the snapshot, the keys and the cluster file of a backup"
    extract = _add(actions, "extract", "backups.backup:extract", summary, _add_identity)
    extract.add_argument("backup", type=Path, metavar="FILE")
    extract.add_argument("directory", type=Path, metavar="DIRECTORY", help="it is created if it is missing")


def _add_files(group: Any) -> None:
    summary = "collect states and logs for a bug report, without secrets"
    support = _add(group, "support", "maintenance:collect_report", summary, add_cluster)
    support.add_argument("archive", type=Path, nargs="?", metavar="FILE", help="default: CLUSTER-support-TIME.tar.gz")

    summary = "list the packages and images that we have installed"
    packages = _add(group, "packages", "packages:run", summary, add_cluster, _add_json, _add_nodes)
    packages.add_argument("--cyclonedx", action="store_true", help="print a software bill of materials instead")

    summary = "get Debian's latest fixes for the machines' programs, which the next `apply` installs"
    _add(group, "update", "update:run", summary, _add_json)

    summary = "write a file with all programs and images, for networks without internet access"
    bundle = _add(group, "bundle", "bundle:run", summary, _add_json)
    bundle.add_argument("output", type=Path, metavar="FILE", help="the file to write")
    bundle.add_argument(
        "-f", "--file", type=Path, help=f"the cluster file with `manifests` (default: {FILE_NAME}, if it exists)"
    )
    bundle.add_argument(
        "--architecture",
        action="append",
        choices=("amd64", "arm64"),
        help="an architecture of the machines (default: amd64)",
    )
    bundle.add_argument(
        "--image",
        action="append",
        default=[],
        help="an image for all machines: an archive, or the name of an image in this host's Docker or Podman",
    )
    bundle.add_argument(
        "--skip-image",
        action="append",
        default=[],
        metavar="PATTERN",
        help="complete names of images that the machines can pull, such as 'registry.example.org/*'",
    )

    summary = "print the cluster file with the values of extended files and of Terraform, without secrets"
    show = _add(group, "show", "show:run", summary, add_cluster, _add_json)
    show.add_argument("--origins", action="store_true", help="name the file and the line of each value")

    _add(group, "schema", "schema:run", "print the JSON schema of the cluster file")


# -- arguments that several subcommands have


def add_cluster(parser: Parser) -> None:
    group = parser.add_mutually_exclusive_group()
    file = group.add_argument("-f", "--file", type=Path, help=f"the cluster file (default: {FILE_NAME})")
    file.complete = {"bash": "_shtab_compgen_files", "zsh": "_files", "tcsh": "f"}  # type: ignore[attr-defined]
    group.add_argument("--name", type=_parse_name, help="a cluster of `kfs cluster list`, instead of a file")


def _parse_name(text: str) -> str:
    """Rejects an empty `--name`. It comes from a shell variable that is not set, and must not select the default."""
    if not text:
        raise argparse.ArgumentTypeError("the name is empty")
    return text


def _allow_processes(parser: Parser) -> None:
    """The subcommand also works with the clusters of `kfs up --name`, for which it does not need the provisioner."""
    parser.set_defaults(needs_machines=False)


def _add_nodes(parser: Parser) -> None:
    parser.add_argument("nodes", nargs="*", metavar="NODE", help="names of machines (default: all)")


def _add_downgrade(parser: Parser) -> None:
    parser.add_argument("--allow-downgrade", action="store_true", help="agree to replace a newer release by this one")


def _add_scope(parser: Parser) -> None:
    _add_downgrade(parser)
    parser.add_argument(
        "--allow-outdated",
        action="store_true",
        help="agree to files that are not based on the last deployment; --yes does not include this",
    )
    parser.add_argument("--skip-unreachable", action="store_true", help="continue without the machines that are down")
    parser.add_argument(
        "--discard-volumes",
        action="store_true",
        help="agree to lose the volumes that cannot move from nodes that leave; --yes and --prune do not include this",
    )
    parser.add_argument(
        "--limit",
        action="append",
        default=[],
        metavar="NODE",
        help="change only these machines: names, patterns, masters or workers, separated by commas",
    )


def _add_bundle(parser: Parser) -> None:
    parser.add_argument(
        "--bundle", type=Path, metavar="FILE", help="use a file of `kfs cluster bundle`, and download nothing"
    )


def _add_identity(parser: Parser) -> None:
    parser.add_argument(
        "-i",
        "--identity",
        default="",
        type=lambda text: text and os.path.abspath(os.path.expanduser(text)),
        metavar="FILE",
        help="private key that opens the backup, if this computer has not created it; a passphrase comes from the terminal or KFS_BACKUP_PASSPHRASE",
    )


def _add_yes(parser: Parser) -> None:
    parser.add_argument("-y", "--yes", action="store_true", help="answer all questions with yes")


def _add_json(parser: Parser) -> None:
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
