"""The error codes of the provisioner: stable names for its refusals and failures, which users search for and tests check.

    raise StepFailed("etcd has no quorum: start the other masters", code=Code.NO_QUORUM)
    problems.append(Code.SWAP_ON.mark("swap is on: run `swapoff --all`"))

    etcd has no quorum: start the other masters [NO_QUORUM]

A code is part of the text. It therefore survives in a list of problems, in an error that quotes another one, and on the way
through pyinfra's process. A message can also quote a machine's output, so no decision may depend on its codes.

The text of a message can change in each release. A code keeps its name and its meaning. The reference page of the codes is
generated from this table.
"""

import re
from enum import Enum, unique


@unique
class Code(Enum):
    """The value is the meaning."""

    # Machines and connections
    UNREACHABLE = "A machine is down, hangs, or accepts no SSH connection."
    INVALID_ANSWER = "The answer of a machine cannot be parsed."
    NOT_ROOT = "Commands on a machine do not run as root."
    LOCKED = "Another deployment holds the lock of a machine."
    LOCK_FAILED = "The lock of a machine cannot be read or written."
    UNKNOWN_MACHINE = "The command names a machine that the cluster does not have."
    MACHINES_MISSING = "The command needs a machine that is down, has failed, or is excluded with --limit."
    OTHER_CLUSTER = "A machine or a directory belongs to another cluster."

    # Resetting a machine. templates/scripts/reset.sh prints these codes.
    MOUNTS_REMAIN = "A reset cannot remove a directory, because a file system is mounted in it."
    PODS_REMAIN = "A reset cannot end the processes of pods."

    # Requirements for a machine
    UNSUPPORTED_SYSTEM = (
        "A machine has an unsupported architecture, kernel, init system, security policy or mount option."
    )
    PROGRAM_MISSING = "A machine lacks a standard program, or the runtime that the settings name."
    EARLIER_CLUSTER = "A machine has files of an earlier cluster that would break this one."
    MEMORY_LOW = "A machine has too little memory."
    DISK_LOW = "A machine has too little free disk space."
    PATH_UNUSABLE = "Root cannot write to a directory that the cluster needs on a machine."
    UNIT_OVERRIDDEN = "A file of another program would change how systemd starts a service of the cluster."
    CONTAINER_TRIAL_FAILED = "A new machine cannot start a container."
    SWAP_ON = "A machine uses swap, and the settings do not allow that."
    CLOCK_SKEW = "The clock of a machine differs from that of the control host."
    KERNEL_FEATURE_MISSING = "The kernel of a machine lacks a module, a cgroup controller or writable sysctls."
    SYSCTL_CONFLICT = "A file on a machine overrides a required sysctl at each boot."
    ADDRESS_MISSING = "A machine does not have the address or the network that the settings name."
    ROUTE_MISSING = "A machine has no default route."
    PORT_IN_USE = "Another program listens on a port of the cluster."
    RANGE_OVERLAP = "A route, address or name server of a machine is in the range of pods or Services."
    FIREWALL_BLOCKS = "A firewall blocks a port of the cluster, or the packets of pods."
    NAME_SERVER_LOCAL = "Pods cannot reach the name servers of a machine."

    # Settings and arguments
    INVALID_ARGUMENTS = "The arguments of the command are invalid, or do not fit the cluster."
    INVALID_SETTING = "A setting cannot be used on a machine."
    IMMUTABLE_SETTING = "A setting differs from that of the existing cluster, and cannot change."
    API_ADDRESS_OUTDATED = "The setting `api_address` names a machine that is no longer a master."
    DEPLOY_INCOMPLETE = "A deploy of your own ends before the procedures that restart services."
    OUTPUT_PATH_UNUSABLE = "The file to write exists already, or its directory is missing."

    # Keys
    KEYS_MISSING = "The cluster's keys are not on the control host, or no master has a copy."
    KEYS_DIFFER = "A machine, the control host or a backup has other keys than the others."
    KEYS_DAMAGED = "A file in the directory of the keys is damaged or cannot be accessed."
    ROTATION_BLOCKED = "The next stage of a key rotation would lock out a machine or a pod."

    # Teams
    OUTDATED_FILE = "The checkout or the cluster file is not based on the last deployment, and could undo it."
    PLAN_OUTDATED = "The files, the cluster or the release have changed since `plan --out` has saved the plan."
    UNKNOWN_USER = "The last deployment from this computer had no such name in `users`."
    USER_NOT_ADMIN = "The control host has the name of a user that has left, or does not administer the cluster."

    # etcd and its members
    NO_QUORUM = "etcd does not respond, or has no quorum."
    QUORUM_AT_RISK = "A restart or a removal would end etcd's quorum."
    MASTER_UNREADABLE = "A master that may have the cluster's data cannot be read."
    DATA_AT_RISK = "An empty etcd would replace the data of an existing cluster."
    ETCD_DATA_CONFLICT = "A master has data of another etcd cluster or member, or unknown data."
    MEMBER_ADDRESS_CONFLICT = "A member of etcd has lost its address, or another machine needs it."
    MEMBER_CHANGE_WAITS = "A master can join or leave etcd only after the change of another one."
    MEMBER_CHANGE_FAILED = "A master has not joined or left etcd, although the step was done."
    ETCD_FULL = "The data of etcd do not fit into its quota."
    EXTERNAL_ETCD_UNUSABLE = "The external etcd does not respond, or consists of the masters' own members."
    EXTERNAL_ETCD_OUTDATED = "The external etcd lacks writes that the previous etcd has or still accepts."

    # Nodes and their pods
    NO_APISERVER = "No apiserver responds."
    NODE_CONFLICT = "A machine needs the name or the address of a node that cannot be removed in this run."
    UNMANAGED_PODS = "An eviction would end pods that no controller replaces."
    DRAIN_FAILED = "Pods remain on a node after its drain."
    WORKLOAD_AT_RISK = "A node has the last ready replica of a workload whose other replicas are down."
    WORKLOADS_MISSING = "Workloads that a command has disturbed are not as ready as before."

    # Versions, rollouts and reboots
    VERSION_PINNED = "The setting `kfs_version` names another version than that of the control host."
    VERSION_UNSUPPORTED = "The installed version or the version of a backup is too far from this one."
    DATA_FORMAT_NEWER = "The wanted version cannot read the data that the cluster has stored."
    DOWNGRADE = "The control host has an older version, or older programs, than the cluster."
    ROLE_CHANGE_IN_UPGRADE = "A worker would become a master during an upgrade."
    SERVICE_UNHEALTHY = "A service has not become healthy."
    ADDONS_UNAVAILABLE = "The pods of an add-on have not become available."
    NETWORK_UNAVAILABLE = "The user's network plugin has not made a node ready, or does not connect it to the DNS."
    CLUSTER_UNHEALTHY = "The diagnosis of the cluster has found a failure."
    EARLIER_FAILURES = "All changes are made, but the cluster still has failures that it had before them."
    ROLLED_BACK = "A deployment has failed, and has restored the earlier code and settings."
    ROLLBACK_FAILED = "A rollback has stopped before all machines had their earlier state."
    NO_EARLIER_VERSION = "A machine has no earlier version to which a rollback could return."
    CHANGED_SINCE_UPGRADE = "A rollback would lose settings that have changed since the upgrade."
    REBOOT_FAILED = "A machine has not completed its reboot or its change of size."
    WORKER_LEFT_OUT = "A worker is down, hangs or cannot write to its disk, so the command has continued without it."
    TOO_MANY_FAILED = "More workers have failed than `max_failed_workers` allows, or the change may be the cause."

    # Backups and restores
    BACKUP_KEY_MISSING = "The command needs a key or a passphrase for the backup."
    BACKUP_UNUSABLE = "A backup cannot be read or written: it is damaged, its key is wrong, or its storage fails."
    BACKUP_NOT_FOUND = "No scheduled backup has this name, or the cluster has no scheduled backups."
    BACKUP_INCOMPLETE = "A backup lacks a volume, or would lack one."
    INSTALLATION_INCOMPLETE = "The software on a master is not completely installed."
    RESTORE_INTERRUPTED = "An earlier restore has not finished."
    RESTORE_INCOMPLETE = "A restore has brought back the objects, but not all volumes."
    RESTORE_TO_EXTERNAL_ETCD = "A restore cannot write to an external etcd."
    EARLIER_MASTER_RUNS = "A master that is no longer listed could serve the data from before a restore."

    # Local volumes
    VOLUME_AT_RISK = "The data of a volume would be lost, and the user has not agreed."
    SHARED_STORAGE_FAILED = "A machine cannot use the shared storage, or does not see what another one writes to it."
    VOLUME_NOT_FOUND = "No node keeps a deleted volume of this name."
    VOLUME_IN_USE = "A pod still uses a volume after its eviction."
    VOLUME_HAS_NO_NODE = "No node suits a volume and its pods."
    VOLUME_CONFLICT = "Files of a volume are on several nodes, or on an unexpected one."
    VOLUME_COPY_FAILED = "The copy of a volume has failed, or differs from its source."
    VOLUME_MOVE_INTERRUPTED = "The move of a volume has not finished."
    VOLUME_MOVE_CANCELED = "The move of a volume has ended, because its new node is lost."

    # The setting `manifests`
    MANIFEST_INVALID = "An entry of `manifests` cannot be read, or repeats an object of another one."
    MANIFEST_REJECTED = "The cluster does not accept an object of `manifests`."
    MANIFEST_IMMUTABLE = "`manifests` changes an immutable field of an object that holds data, so it is not replaced."
    MANIFEST_TIMEOUT = "An object of `manifests` has not become ready, or was not deleted, in time."

    # Files that the control host builds
    BUNDLE_DAMAGED = "The file is damaged, or is not a bundle of this release."
    BUNDLE_MISMATCH = "The bundle is for another version or architecture."
    DOWNLOAD_FAILED = "The control host cannot download a file from Debian's mirror."
    DOWNLOAD_UNTRUSTED = "A file from Debian's mirror has no valid signature, or differs from the signed one."
    MIRROR_OUTDATED = "Debian's mirror has expired, or lacks a package or its required version."

    # The cluster file, and the state on the control host
    FILE_MISSING = "The command finds no cluster file."
    DECRYPTION_FAILED = "sops is missing, has no key for an encrypted file, or finds that the file was changed."
    TERRAFORM_FAILED = "Terraform or OpenTofu is missing, or its output does not contain the machines."
    VARIABLE_MISSPELLED = "The name of a variable is almost that of an override, but has no effect."
    OTHER_FILE = "The cluster was last applied from another file."
    NAME_TAKEN = "The name belongs to another cluster, lab or context on the control host."
    UNKNOWN_CLUSTER = "The control host has no state of this cluster."
    NOT_DEPLOYED = "The command needs machines, a process or a kubeconfig that the cluster does not have now."
    STATE_DAMAGED = "A record in the cluster's state directory cannot be read."
    KUBECONFIG_UNUSABLE = "The user's kubeconfig is damaged, or is no regular file."
    COMMAND_RUNNING = "Another command or process uses the cluster's state directory."
    WRONG_KIND_OF_CLUSTER = "The command does not work with this provider, or with a cluster of `kfs up`."

    # Snapshots of a lab
    SNAPSHOT_NOT_FOUND = "The cluster has no snapshot with this name."
    SNAPSHOT_DAMAGED = "A snapshot or its exported file is incomplete, or belongs to a newer release."
    SNAPSHOT_MISMATCH = "The machines of a snapshot do not fit the cluster file, the existing cluster, or this host."

    def mark(self, message: str) -> str:
        """Returns the message with this code at the end of its first line."""
        first_line, newline, rest = message.partition("\n")
        return f"{first_line} [{self.name}]{newline}{rest}"


_AFTER_DIAGNOSIS = (
    "follow the advice after each cause, then run the command again. `kfs cluster check` repeats the diagnosis"
)
REMEDIES = {
    Code.CLUSTER_UNHEALTHY: _AFTER_DIAGNOSIS,
    Code.ADDONS_UNAVAILABLE: _AFTER_DIAGNOSIS,
    Code.NETWORK_UNAVAILABLE: "read the logs of the plugin's pods, correct its manifest, then run the command again",
    Code.EARLIER_FAILURES: _AFTER_DIAGNOSIS,
    Code.SERVICE_UNHEALTHY: "correct the problem that the causes or the log above name, then run the command again",
    Code.WORKLOADS_MISSING: "follow the advice above",
    Code.WORKER_LEFT_OUT: "check the machine's console and its disk, and start it. Then repeat the command",
    Code.UNREACHABLE: "check the machine's console and its SSH server, then run the command again",
}
"""What to do after a failed run. The messages of the other codes contain all their advice."""


def find_codes(text: str) -> list[Code]:
    """Returns the codes in a message or in a command's output, in the order of their first appearance."""
    names = dict.fromkeys(re.findall(r"\[([A-Z_]+)\]", text))
    return [Code[name] for name in names if name in Code.__members__]
