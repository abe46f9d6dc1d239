"""Provider of machines as Docker containers. Each runs systemd and sshd. This host needs only access to Docker.

    127.0.0.1:PORT (`host_ports`) ─► network LAB ──┬── container LAB-master-1 (10.72.1.11), volumes LAB-master-1-*
                                                   └── container LAB-worker-1 (10.72.1.101), …

Docker Desktop routes no addresses of containers, and shares few directories. So this host reaches the machines only
through published ports (`forwarder`), and they mount none of its files. All objects have a label with the lab's name. They can
therefore be listed and removed without the lab's directory.

The label is `io.k8sfromscratch.cluster`. The machines raise the limits of Docker's host for inotify, and load its
module `br_netfilter`. `destroy` keeps the image `k8sfromscratch/machine`. If this host knows no mirror, it pulls
`debian:stable-slim` to find one. On Linux without Docker Desktop, this host also reaches the addresses of the machines
and of Services of type LoadBalancer.

`apply` cannot change the memory of a machine. A snapshot that is restored with a changed file gets the new memory,
except for a pool's own `memory_mb`. The containers of Podman are privileged.
"""

import hashlib
import os
import socket
import uuid
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cached_property, partial
from ipaddress import ip_network
from pathlib import Path
from typing import Any, ClassVar

from docker import DockerClient
from docker.errors import NotFound
from docker.types import IPAMConfig, IPAMPool, Mount

from k8sfromscratch.machine_tool.layout import REGISTRY_PORT
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, RangeInUse, SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.providers import fixed_fields, host_ports, node_image, seed
from k8sfromscratch.provisioning.providers.base import CONTROL_PLANE_WEIGHT, LAB_STORAGE, Access, MachineStore, Provider
from k8sfromscratch.provisioning.providers.docker import boot, daemon, image
from k8sfromscratch.provisioning.providers.docker.daemon import CLUSTER_LABEL, IMAGE_LABEL, explained
from k8sfromscratch.provisioning.providers.docker.forwarder import Forwarder
from k8sfromscratch.provisioning.providers.docker.store import DockerStore
from k8sfromscratch.provisioning.providers.host_ports import LOOPBACK, HostPort
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.record import LabRecord

BOOT_TIMEOUT_S = 120
STOP_TIMEOUT_S = 20
API_PORT = 6443
SSH_PORT = 22
FORWARDER_ADDRESS = 2
CPU_SHARES = 1024
MTU_OPTION = "com.docker.network.driver.mtu"

MACHINE_LABEL = "io.k8sfromscratch.machine"
OWNER_LABEL = "io.k8sfromscratch.owner"
"""A hash of the lab's public SSH key. It distinguishes labs with the same name and different directories."""
DIRECTORY_LABEL = "io.k8sfromscratch.directory"

SYSTEMD_OPTIONS: dict[str, Any] = {
    "entrypoint": [boot.PATH],
    "command": [],
    "tty": True,  # systemd writes its messages to the console
    "stop_signal": "SIGRTMIN+4",  # powers off
    "cap_add": ["ALL"],
    # The machines do not need these. Docker cannot grant the first one if it runs in a sandbox itself.
    "cap_drop": ["SYS_RESOURCE", "SYS_TIME"],
    "security_opt": ["seccomp=unconfined", "apparmor=unconfined", "label=disable"],
    "device_cgroup_rules": ["a *:* rwm"],
    "cgroupns": "private",
    "tmpfs": {"/run": "exec,mode=755"},
    "init": False,
    "use_config_proxy": False,
}


class DockerProvider(Provider):
    default_timeout_factor = 1
    shares_kernel = True
    container_options: ClassVar[Mapping[str, Any]] = {
        **SYSTEMD_OPTIONS,
        "extra_hosts": {boot.HOST_ALIAS: "host-gateway"},
    }
    store_class: ClassVar[type[DockerStore]] = DockerStore

    @property
    def _filter(self) -> dict[str, Any]:
        return {"label": f"{CLUSTER_LABEL}={self.spec.name}"}

    @cached_property
    def client(self) -> DockerClient:
        return daemon.connect()

    def shares_disk(self) -> bool:
        return True

    @property
    def _shared_marker(self) -> Path:
        """Exists if all containers have the lab's volume for the class `shared`. Those of earlier releases lack it."""
        return self.state_directory.path / "has-shared-volume"

    def has_shared_storage(self) -> bool:
        return self._shared_marker.exists() or not self.has_state()

    def access(self, machine: MachineSpec) -> Access:
        port = host_ports.get_ssh_port(self.spec.own_ports_from, self.spec.machine_cidr, machine.address)
        return Access(LOOPBACK, self.state_directory.ssh_key, self.state_directory.known_hosts, port=port)

    def get_api_ports(self) -> dict[str, int]:
        masters = (machine.name for machine in self.spec.machines if machine.role == "master")
        return {name: host_ports.get_api_port(self.spec.own_ports_from, name) for name in masters}

    def build_host_data(self) -> dict[str, Any]:
        return super().build_host_data() | {"published_registry_port": self._registry_port.host_port}

    def list_host_addresses(self) -> list[str]:
        return [boot.HOST]

    def get_architecture(self) -> str:
        return node_image.name_architecture(self.get_store().get_architecture())

    def needs_image_build(self) -> bool:
        with explained("list its images"):
            is_missing = not daemon.has_image(self.client, image.get_name(self.spec.debian, self.spec.runtime))
        return is_missing and bool({machine.name for machine in self.spec.machines} - self.names().keys())

    def check_host(self) -> None:
        self._refuse_another_lab()
        with explained("list its networks"):
            networks = self.client.api.networks()
        machines = self._list_machines()
        if any(container["Labels"].get(OWNER_LABEL) != _read_owner(self.state_directory) for container in machines):
            raise ProvisioningError(
                f"Docker has machines of a lab named {self.spec.name!r}, but the directory with their keys is lost:"
                f" remove them with `{self.state_directory.destroy_command}`, or set another `name` and `machine_cidr`"
            )
        for network in networks:
            if (network.get("Labels") or {}).get(CLUSTER_LABEL) != self.spec.name:
                self._check_network(network)
        self._check_ports()

    def _check_ports(self) -> None:
        with explained("list the machines"):
            containers = self.client.api.containers(filters=self._filter)
        own = {(port.get("PublicPort"), port["Type"]) for found in containers for port in found["Ports"] or ()}
        fixed = [port for machine in self.spec.machines for port in self._list_ports(machine)]
        for port in (*fixed, *self._list_forwarded()):
            if (port.host_port, port.protocol) not in own and _is_in_use(port):
                setting = "ports" if port in self.spec.published_ports else "first_host_port"
                raise SpecError(
                    f"another program uses port {port.host_port} of this host, which {port.machine} needs for its"
                    f" port {port.machine_port}: stop that program, or change the setting {setting}"
                )

    @property
    def _registry_port(self) -> HostPort:
        return HostPort(self.spec.own_ports_from + host_ports.REGISTRY_OFFSET, "master-1", REGISTRY_PORT)

    @property
    def _forwarder(self) -> Forwarder:
        labels = {CLUSTER_LABEL: self.spec.name, MACHINE_LABEL: ""}  # the image of a snapshot names its machine
        address = self.spec.machine_cidr.network_address + FORWARDER_ADDRESS
        return Forwarder(self.client, self.qualify("ports"), self._network, str(address), labels)

    def _list_forwarded(self) -> list[HostPort]:
        """Raises SpecError if the file lacks a port that a machine of release 0.37.1 publishes itself."""
        wanted = [*self.spec.published_ports, *([self._registry_port] if self.spec.registry else [])]
        for port in self._list_published_by_machines():
            if port in wanted:
                wanted.remove(port)
            elif not 0 <= port.host_port - self.spec.own_ports_from < host_ports.BLOCK_SIZE:
                raise SpecError(
                    f"ports: release 0.37.1 has created {port.machine} with {port}, which cannot be removed: keep this"
                    " entry, or save and restore a snapshot first",
                    code=Code.IMMUTABLE_SETTING,
                )
        return wanted

    def _list_published_by_machines(self) -> Iterator[HostPort]:
        for container in self._list_machines():
            with explained("list the ports"), suppress(NotFound):  # another thread may have removed the machine
                bindings = self.client.api.inspect_container(container["Id"])["HostConfig"]["PortBindings"]
                for target, sources in (bindings or {}).items():
                    number, _, protocol = target.partition("/")
                    for source in sources:
                        yield HostPort(
                            int(source["HostPort"]), container["Labels"][MACHINE_LABEL], int(number), protocol
                        )

    def plan_ports(self) -> list[Change]:
        wanted = self._list_forwarded()
        present = self._forwarder.list_ports()
        added = [Change(port.machine, "create", f"port {port}") for port in wanted if port not in present]
        return added + [Change(port.machine, "delete", f"port {port}") for port in present if port not in wanted]

    def _refuse_another_lab(self) -> None:
        """Raises ProvisioningError if the machines with this lab's name belong to another directory that still exists."""
        for container in self._list_machines():
            labels = container["Labels"]
            directory = Path(labels[DIRECTORY_LABEL])
            if (
                labels[OWNER_LABEL] != _read_owner(self.state_directory)
                and directory != self.state_directory.path
                and os.path.exists(directory)
            ):
                raise ProvisioningError(
                    f"the lab {self.spec.name!r} in Docker belongs to {directory}: remove it there, or set another `name` and"
                    " `machine_cidr`"
                )

    def _list_machines(self) -> list[dict[str, Any]]:
        """Returns the containers of the machines, without those that are incomplete or that copy a machine."""
        with explained("list the machines"):
            containers = self.client.api.containers(all=True, filters=self._filter)
        return [
            container
            for container in containers
            if f"/{self.qualify(container['Labels'].get(MACHINE_LABEL, ''))}" in container["Names"]
        ]

    def _check_network(self, network: dict[str, Any]) -> None:
        if network["Name"] == self._network:
            raise SpecError(f"Docker already has another network {self._network}: choose another name for the cluster")
        for pool in (network.get("IPAM") or {}).get("Config") or ():
            if "Subnet" in pool and ip_network(pool["Subnet"], strict=False).overlaps(self.spec.machine_cidr):
                raise RangeInUse(
                    f"machine_cidr {self.spec.machine_cidr} overlaps {pool['Subnet']} of Docker's network"
                    f" {network['Name']}",
                    "choose another range, or remove that network",
                )

    def _prepare(self) -> None:
        self._ensure_keys()
        if not self.has_state():
            self._shared_marker.touch()
        with LabRecord.locked(self.state_directory) as record:
            fixed_fields.save(self.spec, record)
        self._ensure_network()
        if self.needs_image_build():
            image.ensure(self.client, self.spec.debian, self.spec.runtime)

    def ensure(self, machine: MachineSpec) -> bool:
        self.prepare()
        with explained(f"start the machine {machine.name}"):
            name = self.qualify(machine.name)
            if daemon.find_container(self.client, name) is None:
                self.create(machine, image.get_name(self.spec.debian, self.spec.runtime), is_new=True)
            container = self.client.containers.get(name)
            started = container.status != "running"
            if container.status == "paused":
                container.unpause()
            elif started:
                container.start()
            with self._preparing:
                addresses = {other.name: str(other.address) for other in self.spec.machines}
                self._forwarder.ensure(self._list_forwarded(), addresses, container.attrs["Image"])
            self._wait_for_ssh(machine, BOOT_TIMEOUT_S, is_started=started)
        return bool(started)

    def create(self, machine: MachineSpec, image_name: str, *, is_new: bool) -> None:
        """Creates the container with empty volumes. It has a temporary name until it is complete.

        A new machine gets its name and keys. The image of a snapshot contains them already.
        """
        self._ensure_network()
        self.remove(machine.name)
        name = self.qualify(machine.name)
        labels = {
            CLUSTER_LABEL: self.spec.name,
            MACHINE_LABEL: machine.name,
            OWNER_LABEL: _read_owner(self.state_directory),
            DIRECTORY_LABEL: str(self.state_directory.path),
        }
        ports = {f"{port.machine_port}/tcp": (LOOPBACK, port.host_port) for port in self._list_ports(machine)}
        for volume in boot.VOLUMES:
            self.client.volumes.create(f"{name}-{volume}", labels=labels)  # Podman ignores the labels of a mount
        if not is_new:  # a restore creates all containers
            self._shared_marker.touch()
        with self._preparing:
            shared = self.qualify("shared")
            try:
                self.client.volumes.get(shared)
            except NotFound:
                self.client.volumes.create(shared, labels={CLUSTER_LABEL: self.spec.name})
        container = self.client.containers.create(
            image_name,
            name=f"{name}.new",
            hostname=machine.name,
            labels=labels,
            mounts=[
                Mount(LAB_STORAGE, shared),
                *(Mount(path, f"{name}-{volume}") for volume, path in boot.VOLUMES.items()),
            ],
            network=self._network,
            networking_config={
                self._network: self.client.api.create_endpoint_config(ipv4_address=str(machine.address))
            },
            ports=ports,
            mem_limit=machine.memory_mb << 20,
            memswap_limit=machine.memory_mb << 20,
            cpu_shares=CPU_SHARES * (CONTROL_PLANE_WEIGHT if machine.role == "master" else 1),
            **self.container_options,
        )
        added = {boot.PATH: (0o755, boot.SCRIPT.encode()), boot.KEEP_PATH: (0o755, boot.KEEP_SCRIPT.encode())}
        if is_new:
            files = seed.identity_files(
                self.spec, self.state_directory, machine, name_servers=f"nameserver {boot.NAME_SERVER}\n"
            )
            files["etc/machine-id"] = (0o444, f"{uuid.uuid4().hex}\n")
            added[boot.SEED] = (0o600, seed.archive(files))
        container.put_archive("/", seed.archive(added))
        container.rename(name)

    def stop(self, machine: MachineSpec, *, power_off: bool = False) -> None:
        with explained(f"stop the machine {machine.name}"):
            if container := daemon.find_container(self.client, self.qualify(machine.name)):
                if power_off and container.status in ("running", "paused"):
                    daemon.cut_power(container)
                container.stop(timeout=STOP_TIMEOUT_S + round(self.spec.shutdown_grace_s))
            with self._preparing:
                if not any(self.names().values()):
                    self._forwarder.remove()  # a stopped lab holds no port

    def pause(self, machine: MachineSpec) -> None:
        with explained(f"pause the machine {machine.name}"):
            self.client.api.pause(self.qualify(machine.name))

    def remove(self, name: str) -> None:
        with explained(f"remove the machine {name}"):
            self._remove_labeled({CLUSTER_LABEL: self.spec.name, MACHINE_LABEL: name})

    def names(self) -> dict[str, bool]:
        found = {
            container["Labels"][MACHINE_LABEL]: container["State"] == "running" for container in self._list_machines()
        }
        return dict(sorted(found.items()))

    def is_suspended(self, name: str) -> bool:
        return any(
            (container["Labels"][MACHINE_LABEL], container["State"]) == (name, "paused")
            for container in self._list_machines()
        )

    def recover(self) -> None:
        """Does nothing, because `tear_down` finds everything by its label."""

    def tear_down(self) -> None:
        self._refuse_another_lab()
        with explained("remove the machines"):
            self._remove_labeled({CLUSTER_LABEL: self.spec.name})
            for network in self.client.networks.list(filters=self._filter, greedy=True):
                # Users attach their own containers, such as a registry.
                for container in network.attrs.get("Containers") or ():
                    network.disconnect(container, force=True)
                network.remove()
            # Images of deleted snapshots remain as long as machines use them.
            self.client.images.prune(filters={"dangling": True, "label": IMAGE_LABEL})
        self._shared_marker.unlink(missing_ok=True)
        self._is_prepared = False

    def get_store(self) -> MachineStore:
        return self.store_class(self.spec, self.client, partial(self.create, is_new=False))

    @property
    def _network(self) -> str:
        return f"kfs-{self.spec.name}"

    def _remove_labeled(self, labels: Mapping[str, str]) -> None:
        """Compares the labels itself. For a filter with two labels, Podman 4.3 lists the volumes that have either."""

        def select(objects: list[dict[str, Any]] | None, key: str) -> list[str]:
            return [found[key] for found in objects or () if labels.items() <= found["Labels"].items()]

        api = self.client.api
        containers = select(api.containers(all=True, filters=self._filter), "Id")
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda container: daemon.remove_container(self.client, container), containers))
            list(pool.map(api.remove_volume, select(api.volumes(filters=self._filter)["Volumes"], "Name")))

    def _list_ports(self, machine: MachineSpec) -> list[HostPort]:
        ports = [HostPort(self.access(machine).port, machine.name, SSH_PORT)]
        if machine.role == "master":
            ports.append(HostPort(self.get_api_ports()[machine.name], machine.name, API_PORT))
        return ports

    def _ensure_network(self) -> None:
        with self._preparing, explained(f"create the network {self._network}"):
            if self.client.networks.list(filters=self._filter):
                return
            # Other containers get .64 to .95, which neither machines nor load balancers use.
            others = f"{self.spec.machine_cidr.network_address + 64}/27"
            pool = IPAMPool(subnet=str(self.spec.machine_cidr), gateway=str(self.spec.gateway), iprange=others)
            # The daemon's setting `mtu` applies only to its default network.
            defaults = [
                network for network in self.client.api.networks(names=["bridge"]) if network["Name"] == "bridge"
            ]
            mtu = defaults[0]["Options"].get(MTU_OPTION) if defaults else None
            self.client.networks.create(
                self._network,
                driver="bridge",
                options={MTU_OPTION: mtu} if mtu else {},
                ipam=IPAMConfig(pool_configs=[pool]),
                labels={CLUSTER_LABEL: self.spec.name},
                check_duplicate=True,
            )

    def _describe_console(self, name: str) -> str:
        return f"the end of its console output: {daemon.read_log(self.client.containers.get(self.qualify(name)))}"


def _read_owner(state_directory: StateDirectory) -> str:
    """Returns the value of OWNER_LABEL, or "" if the lab has no key yet."""
    with suppress(FileNotFoundError):
        return hashlib.sha256(state_directory.ssh_key.with_suffix(".pub").read_bytes()).hexdigest()[:16]
    return ""


def _is_in_use(port: HostPort) -> bool:
    """Returns whether another program has this port. Docker may use ports below 1024 although this user may not."""
    with socket.socket(type=socket.SOCK_STREAM if port.protocol == "tcp" else socket.SOCK_DGRAM) as probe:
        if port.protocol == "tcp":
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port.host_port))
        except PermissionError:
            return False
        except OSError:
            return True
    return False
