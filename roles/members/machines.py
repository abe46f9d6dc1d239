"""Does the steps of `core.lifecycle.departures` and `etcd_steps` on the real machines. All functions raise StepFailed."""

import hashlib
import shlex
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from pyinfra import logger
from pyinfra.api.exceptions import ConnectError
from pyinfra.api.host import Host
from pyinfra.context import host

from k8sfromscratch.core.apiserver.authn.revocation import is_covered
from k8sfromscratch.core.lifecycle.topology import Action, Machine, Role, Step, Topology
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib.commands import File, Steps, archive
from k8sfromscratch.roles.lib.etcd_members import DATA, FIRST_START, build_member_command
from k8sfromscratch.roles.lib.nodes import change_node, drain, uncordon
from k8sfromscratch.roles.lib.pending import get_pending
from k8sfromscratch.roles.lib.remote import StepFailed, run_on
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY, get_patience
from k8sfromscratch.roles.pki.copies import record_departure, record_revocations
from k8sfromscratch.roles.pki.directory import locate
from k8sfromscratch.roles.preflight.known_machines import forget_machine
from k8sfromscratch.roles.preflight.survey import Survey, connected
from k8sfromscratch.roles.reset import reset_machine

ETCD = "etcd.service"
JOIN_S = 600
"""Time limit for a learner to copy the data."""
CONTROL_PLANE = ("api-address", "kube-controller-manager", "kube-scheduler", "kube-apiserver")
"""In the order in which they stop."""
MASTERS_UNITS = ("kfs-backup", "docker-registry", "etcd", *CONTROL_PLANE)
MASTERS_FILES = (
    "keys.json admin.conf super-admin.conf encryption.yaml audit-policy.yaml authentication.yaml scheduler.*"
    " controller-manager.kubeconfig manifests.d backup external-etcd before-*"
    " pki/etcd pki/apiserver* pki/front-proxy-* pki/sa.* pki/signer-ca.* pki/trusted-ca.crt pki/registry.*"
)
"""Shell patterns in /etc/kubernetes."""
ROTATE = (
    "A master has left the cluster, and its disk had all keys of the cluster. Replace them with `kfs cluster rotate`,"
    " unless you trust everyone who can read that disk"
)

_DISCARD = f"""set -e
systemctl stop {ETCD}
cd {DATA}
old=removed-$(date +%Y%m%d-%H%M%S)
mkdir -p $old
for part in wal db; do [ ! -e $part ] || mv $part $old; done
"""


@dataclass(frozen=True)
class MemberFiles:
    """What a master's member needs to start."""

    certificates: tuple[File, ...]
    unit: File


member_files: dict[str, MemberFiles] = {}
"""By the name of the node. The role `etcd` fills it."""


def _stop(units: Iterable[str]) -> str:
    return f"for unit in {' '.join(units)}; do [ ! -e {UNIT_DIRECTORY}/$unit.service ] || systemctl stop $unit || exit; done"


class Machines:
    """The machines of this run, and those that have left the file."""

    def __init__(self, survey: Survey) -> None:
        self._survey, self.patience = survey, get_patience()

    @contextmanager
    def _connect(self, machine: Machine | Step) -> Iterator[Host]:
        try:
            with connected(self._survey.hosts[machine.name, machine.address]) as found:
                yield found
        except ConnectError as error:
            raise StepFailed(f"{machine.name}: {error}") from error

    def _run(self, machine: Machine | Step, command: str, stdin: str = "", timeout_s: float = 300) -> str:
        with self._connect(machine) as found:
            return run_on(found, command, stdin=stdin, timeout_s=timeout_s).stdout

    # etcd

    def observe(self) -> Topology:
        return self._survey.read_again(with_nodes=False).topology

    def ask(self, machine: Machine, *words: str) -> str:
        if words[0] == "remove":
            record_departure(is_master=True)
        return self._run(machine, build_member_command(self.patience, *words))

    def start(self, machine: Machine, variables: dict[str, str], *, waits: bool) -> None:
        wanted = member_files[machine.name]
        first_start = File(FIRST_START, "".join(f"{name}={value}\n" for name, value in variables.items()))
        files = [*wanted.certificates, wanted.unit, first_start]
        # systemd has read the variables when `restart` returns.
        steps = Steps("systemctl daemon-reload", f"systemctl restart {ETCD}", files=files)
        self._run(machine, f"trap '' HUP; trap 'rm -f {FIRST_START}' EXIT; {steps}", archive(files))
        pending = get_pending(self._survey.hosts[machine.name, machine.address].name)
        if not pending.has_code and not pending.drop_ins:
            pending.units.pop(ETCD, None)
            pending.reasons.pop(ETCD, None)
        if waits:
            wait = f'{build_member_command(self.patience, "wait")} "$(systemctl show --value -p MainPID {ETCD})"'
            self._run(machine, f"{wait} || {{ journalctl --no-pager --lines=20 --unit={ETCD}; exit 1; }}", "", JOIN_S)

    def discard(self, machine: Machine) -> None:
        self._run(machine, _DISCARD)
        notify(f"{machine.name} had the data of a removed member of etcd. They are now in {DATA}/removed-*")

    def report(self, step: Step) -> None:
        done = f"{step.name}: {step.action.value[0]} {step.subject}"
        logger.info(f"    {done}: done")
        get_pending().lasting_steps.append(done)
        if step.action is Action.REMOVE_MEMBER and step.name != step.address:  # a member without a name never ran
            notify(ROTATE)

    # Nodes and machines

    def _with_api(self, function: Callable[..., Any], *words: str) -> Any:
        """Calls a function of `roles.lib.nodes` with a master of the file whose apiserver responds."""
        master = self._survey.find_apiserver()
        if master is None:
            raise StepFailed("no apiserver responds: read `journalctl --unit kube-apiserver` on the masters")
        with self._connect(master) as found:
            return function(found, *words)

    def _change_revocation(self, command: str, name: str, argument: str) -> None:
        if entry := self._with_api(change_node, command, name, argument).strip():
            record_revocations({name: entry})

    def perform(self, step: Step, drained: Iterable[str] = ()) -> None:
        """`drained` are all nodes of the plan that are drained, so that no pod moves to one of them."""
        match step.action:
            case Action.DRAIN:
                self._with_api(drain, *drained)
            case Action.UNCORDON:
                self._with_api(uncordon, step.name)
            case Action.STOP_NODE:
                self._run(step, _stop(("kubelet", "flanneld")) + "; rm -f /var/lib/kubelet/pki/kubelet-*-current.pem")
            case Action.STOP_CONTROL_PLANE:
                self._run(step, _stop(CONTROL_PLANE))
            case Action.REVOKE:
                self._change_revocation("revoke", step.name, str(time.time()))
            case Action.DELETE_NODE:
                self._with_api(change_node, "delete", step.name)
            case Action.DISCARD_VOLUME:
                notify(
                    f"The {step.subject} has left with {step.name}. Its pods cannot start until they get a new claim"
                )
            case Action.DEMOTE:
                self._demote(step)
            case Action.CLEAN:
                self._clean(step)
            case Action.FORGET:
                forget_machine(step.name, step.address)
        self.report(step)

    def _demote(self, step: Step) -> None:
        """The apiserver's unit goes last, because it shows the next run that the step is not complete."""
        self._with_api(change_node, "demote", step.name)
        units = shlex.join(f"{name}.{kind}" for name in MASTERS_UNITS for kind in ("timer", "service"))
        script = f"""set -e
            cd {UNIT_DIRECTORY}
            units=$(for unit in {units}; do ! grep -qs KFS_INPUTS ${{unit%.*}}.service || [ ! -e $unit ] || echo $unit; done)
            [ -z "$units" ] || systemctl --quiet disable --now $units
            (cd /etc/kubernetes && rm -rf {MASTERS_FILES})
            rm -rf {DATA}/wal {DATA}/db {DATA}/removed-* {DATA}/before-*
            rm -f $units
            systemctl daemon-reload"""
        self._run(step, script)
        notify(ROTATE)

    def _clean(self, step: Step) -> None:
        formers = self._survey.topology.select(Role.FORMER)
        machine = next(each for each in formers if (each.name, each.address) == (step.name, step.address))
        if host.data.get("deletes_machines"):
            pass  # the lab deletes it with its disk after this deployment
        elif machine.is_read:
            with self._connect(step) as found:
                reset_machine(found, keeps_volumes=True)
        else:
            notify(
                f"{step.name} ({step.address}) is no longer in the cluster, but was not cleaned:"
                f" {self._survey.explain_unread(machine)}. If it still exists, reinstall it. Until `kfs cluster rotate`,"
                " kube-proxy's certificate on its disk can read nodes, pods and Services"
            )
        if machine.was_master or machine.has_control_plane:
            notify(ROTATE)

    def admit(self) -> None:
        """Lets the apiservers accept the present certificates of machines whose names were revoked."""
        for name, fingerprint in list_locked_out(self._survey).items():
            self._change_revocation("admit", name, fingerprint)


def list_locked_out(survey: Survey) -> dict[str, str]:
    """Returns the fingerprints of the certificates that this run installs and the apiservers reject, by node."""
    found = {}
    for machine in survey.topology.listed:
        file = Path(locate(host.data.pki_directory), f"kubelet-{machine.name}.crt")
        if machine.is_usable and (entry := survey.revoked.get(machine.name)) and file.exists():
            certificate = x509.load_pem_x509_certificate(file.read_bytes())
            fingerprint = hashlib.sha256(certificate.public_bytes(Encoding.DER)).hexdigest()
            if is_covered(entry, certificate.not_valid_before_utc, fingerprint):
                found[machine.name] = fingerprint
    return found
