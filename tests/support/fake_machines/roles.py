"""Short stand-ins for the roles. Like those, they start what does not run, and leave restarts to the rollout.

They write only what the procedures depend on. `tests/fast/provisioner/roles` tests the real roles.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from k8sfromscratch.core.lifecycle.keys import format_key_set, list_encryption_keys
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.check.diagnosis import wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.rollout.decisions.rollout import APISERVER, ETCD, KUBELET, STOPPED, needs_drain
from tests.support.fake_machines.host import ADDONS, Host, Unit
from tests.support.fake_machines.network import Network
from tests.support.fake_machines.world import BALANCER

RENEWAL, BACKUP = "renew-certificates.service", "kfs-backup.service"
WITHOUT_EFFECT = ("api_address", "registry", "runtime", "log_collector", "checks")


class Roles:
    """The roles of one machine in one run. `flags` has the user's flags of each unit."""

    def __init__(self, machine: Machine, host: Host, network: Network, flags: Mapping[str, Sequence[str]]) -> None:
        self._machine, self._host, self._network, self._flags = machine, host, network, flags

    def run(self, name: str) -> None:
        """Raises StepFailed."""
        if name not in WITHOUT_EFFECT:
            getattr(self, f"_{name}")()

    def _change(self, role: str, work: Callable[[], object]) -> None:
        with self._network.call(self._machine.name, self._host, f"role {role}", changes=True):
            self._machine.deployment.has_changed = True
            work()

    def _write(self, role: str, *files: File) -> None:
        wanted = {file.path: file.content for file in files}
        if not wanted.items() <= self._host.files.items():
            self._change(role, lambda: self._host.files.update(wanted))

    def _describe(self, name: str, servers: Sequence[str] = (), settings: Sequence[str] = (), **inputs: object) -> Unit:
        machine = self._machine
        values = {"dns_address": machine.data.dns_address} | machine.settings.dump_settings() if settings else {}
        flags = [*self._flags.get(name, ()), *[f"--cgroup-driver={machine.settings.cgroup_driver}"] * (name == KUBELET)]
        authority = hashlib.sha256(machine.pki.authority().content.encode()).hexdigest()
        inputs |= {"code": machine.wanted_release.identity, "ca": authority}
        return Unit(flags, machine.name, machine.address, servers, {each: values[each] for each in settings}, inputs)

    def _serve(self, role: str, name: str, unit: Unit) -> None:
        """Does what `operations.services.services` does."""
        host, pending, text = self._host, self._machine.pending, unit.text
        process = host.running.get(name)
        if process and not pending.has_code and process.text == text == host.config.get(name):
            return
        if process or self._machine.must_delay_starts:
            pending.units[name], pending.reasons[name] = text, "its flags or files have changed" if process else STOPPED
            if process and name == KUBELET:
                pending.needs_drain = needs_drain([name, *process.unit.flags], [name, *unit.flags])
            return

        def start() -> None:
            host.config[name] = text
            host.start(name)

        self._change(role, start)

    def _wait(self, *names: str) -> None:
        """Does what `operations.services.healthy` does."""
        checks = select_checks(self._machine, *names)
        self._machine.pending.checks += checks
        if not self._machine.deployment.is_rolling:
            wait_or_explain(self._machine, checks)

    def _base(self) -> None:
        machine, installed, release = self._machine, self._machine.installation.release, self._machine.wanted_release
        machine.pending.unfinished = installed.unfinished
        if installed.is_in_use and not installed.has_checkpoint:
            machine.remote.checkpoint()
        if installed.current != release:
            machine.pending.has_code = installed.is_in_use
            self._change("base", lambda: setattr(self._host, "next_code" if installed.is_in_use else "code", release))

    def _pki(self) -> None:
        pki = self._machine.pki
        copy = [File(layout.KEYS, format_key_set(pki.keys))] if self._machine.is_master else []
        self._write("pki", pki.authority(), *copy)
        if self._host.has_expired_certificates:
            self._change("pki", lambda: setattr(self._host, "has_expired_certificates", False))

    def _etcd(self) -> None:
        unit = self._describe(ETCD)._replace(settings={"quota_bytes": str(self._machine.etcd_quota_bytes)})
        self._machine.member_files = [File(f"{layout.UNITS}/{ETCD}", unit.text)]
        self._serve("etcd", ETCD, unit)

    def _control_plane(self) -> None:
        machine, pki, external = self._machine, self._machine.pki, self._machine.settings.external_etcd
        store = File(layout.EXTERNAL_ETCD, "") if external else pki.authority("etcd/ca")
        keys = [File(f"{layout.PKI}/{name}", pki.keys.files[name]) for name in ("sa.key", "signer-ca.key")]
        self._write("control_plane", store, pki.encryption_configuration("root"), *keys)
        members = ["127.0.0.1", *(each.address for each in machine.deployment.masters if each is not machine)]
        unit = self._describe(
            APISERVER,
            external.endpoints if external else members,
            ["service_cidr"],
            secret_keys=[secret for _, secret in list_encryption_keys(pki.keys.files)],
            authority=pki.authority().content,
        )
        self._serve("control_plane", APISERVER, unit)
        self._wait("etcd", "kube-apiserver")

    def _node(self) -> None:
        machine, masters = self._machine, [each.address for each in self._machine.deployment.masters]
        if machine.uses_balancer:
            self._serve("node", BALANCER, self._describe(BALANCER, masters))
            self._wait("apiserver-balancer")
        context = f"current-context: system:node:{machine.name}@{machine.data.cluster_name}\n"
        self._write("node", File(layout.KUBELET_KUBECONFIG, context))
        servers = [machine.address] if machine.is_master else [] if machine.uses_balancer else masters
        certificate = _identify((machine.deployment.key_store.place / f"kubelet-{machine.name}.crt").read_bytes())
        settings = ("cni", "pod_cidr", "cluster_domain", "dns_address")
        self._serve("node", KUBELET, self._describe(KUBELET, servers, settings, certificate=certificate))
        self._wait("kubelet")

    def _addons(self) -> None:
        machine, deployment, version = self._machine, self._machine.deployment, self._machine.wanted_release.version
        is_upgrade = not machine.is_new and self._host.config.get(ADDONS) != version
        if is_upgrade and len(deployment.active) < len(deployment.machines):
            return
        if self._host.config.get(ADDONS) != version:
            self._change("addons", lambda: self._host.config.update({ADDONS: version}))
        if machine is deployment.leading_master:
            nodes = [{"kind": "Node", "name": each.name, "is_master": each.is_master} for each in deployment.machines]
            absent = [
                each.name
                for each in deployment.machines
                if each.remote.presence in (Presence.EXCLUDED, Presence.UNREACHABLE)
            ]
            machine.remote.apply_objects([*nodes, {"kind": "DaemonSet", "version": version}], absent, is_dry=False)
            machine.data.admin_kubeconfig.write_text("the administrator's kubeconfig")

    def _set_timer(self, role: str, name: str) -> None:
        def install() -> None:
            self._host.config[name] = Unit().text
            self._host.timers += (name,)

        if name not in self._host.timers:
            self._change(role, install)

    def _renewal(self) -> None:
        self._set_timer("renewal", RENEWAL)

    def _backup(self) -> None:
        if self._machine.settings.backups and self._machine.is_master:
            self._set_timer("backup", BACKUP)
        elif BACKUP in self._host.timers:
            self._change("backup", lambda: self._host.remove(BACKUP))

    def _node_ready(self) -> None:
        self._wait("node")


@lru_cache(maxsize=256)
def _identify(pem: bytes) -> tuple[str, str]:
    certificate = x509.load_pem_x509_certificate(pem)
    return certificate.not_valid_before_utc.isoformat(), certificate.fingerprint(hashes.SHA256()).hex()
