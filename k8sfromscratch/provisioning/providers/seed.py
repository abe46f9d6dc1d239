"""Creates the files that configure a copy of the node image as a certain machine: name, address, host key, and
authorized keys.

For an nspawn machine, the files are written into its root before it boots. For a virtual machine, they are a tar
archive on a second disk without a file system. The image unpacks /dev/vdb before it starts the network
(`lab-seed.service`). Cloud images use cloud-init, which reads a disk with the label CIDATA ("NoCloud").
"""

import hashlib
import io
import json
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path

from k8sfromscratch.provisioning.artifacts.tree import Tree, make_file
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

SERVICE = """[Unit]
Description=Make this copy of the image the machine that its seed describes
DefaultDependencies=no
ConditionPathExists=/dev/vdb
After=systemd-remount-fs.service
Before=systemd-networkd.service lab-host-keys.service ssh.service sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=tar -xpf /dev/vdb -C / --no-same-owner
ExecStart=hostname -F /etc/hostname

[Install]
WantedBy=sysinit.target
"""


def files(
    spec: ClusterSpec,
    state_directory: StateDirectory,
    machine: MachineSpec,
    interface: Mapping[str, str],
    *,
    name_servers: str,
) -> dict[str, tuple[int, str]]:
    """Returns the files: path without its leading slash → (mode, text). `interface` is the systemd-networkd match for
    the network interface, for example `{"Name": "host0"}`.
    """
    match = "".join(f"{key}={value}\n" for key, value in interface.items())
    return {
        **identity_files(spec, state_directory, machine, name_servers=name_servers),
        "etc/systemd/network/10-lab.network": (
            0o644,
            (
                f"[Match]\n{match}\n[Network]\nAddress={machine.address}/{spec.machine_cidr.prefixlen}\nGateway={spec.gateway}\n"
                f"LinkLocalAddressing={'ipv6' if spec.has_ipv6 else 'no'}\nIPv6AcceptRA=no\n"
                + (_ipv6_settings(spec, machine) if spec.has_ipv6 else "")
            ),
        ),
    }


def identity_files(
    spec: ClusterSpec, state_directory: StateDirectory, machine: MachineSpec, *, name_servers: str
) -> dict[str, tuple[int, str]]:
    """Returns the part of `files` for a machine whose network interface is already configured when it boots."""
    host_key = state_directory.locate_host_key(machine.name)
    hosts = "".join(f"{other.address} {other.name}\n" for other in spec.machines)
    return {
        "etc/hostname": (0o644, f"{machine.name}\n"),
        "etc/hosts": (0o644, f"127.0.0.1 localhost\n{hosts}"),
        "etc/resolv.conf": (0o644, name_servers),
        "etc/ssh/ssh_host_ed25519_key": (0o600, host_key.read_text()),
        "etc/ssh/ssh_host_ed25519_key.pub": (0o644, host_key.with_suffix(".pub").read_text()),
        "root/.ssh/authorized_keys": (0o600, state_directory.ssh_key.with_suffix(".pub").read_text()),
    }


def _ipv6_settings(spec: ClusterSpec, machine: MachineSpec) -> str:
    """Returns systemd-networkd's settings for the machine's IPv6 address. It is usable at once, because services start
    before a search for duplicates ends.
    """
    return (
        f"Gateway={spec.gateway_ipv6}\n\n[Address]\n"
        f"Address={spec.map_to_ipv6(machine.address)}/{spec.machine_cidr_ipv6.prefixlen}\nDuplicateAddressDetection=none\n"
    )


def archive(contents: Mapping[str, tuple[int, str | bytes]]) -> bytes:
    """Packs files that belong to root into a tar archive: path → (mode, content). Its size is a multiple of the sector
    size, and equal files result in equal bytes.
    """
    tree = Tree()
    for name, (mode, content) in contents.items():
        # `Tree.add` would add the parents, whose modes would replace those of the machine's directories.
        tree.entries[name.lstrip("/")] = make_file(content.encode() if isinstance(content, str) else content, mode)
    return tree.pack()


def cloud_init(
    spec: ClusterSpec, state_directory: StateDirectory, machine: MachineSpec, mac_address: str, *, name_servers: str
) -> dict[str, str]:
    """Returns the files of cloud-init's NoCloud disk: name → text. They are JSON, which is valid YAML and needs no
    additional quoting.
    """
    host_key = state_directory.locate_host_key(machine.name)
    hosts = "".join(f"{other.address} {other.name}\n" for other in spec.machines)
    user_data = {
        "hostname": machine.name,
        "preserve_hostname": False,
        "disable_root": False,
        "ssh_pwauth": False,
        "users": [
            {"name": "root", "ssh_authorized_keys": [state_directory.ssh_key.with_suffix(".pub").read_text().strip()]}
        ],
        "ssh_keys": {
            "ed25519_private": host_key.read_text(),
            "ed25519_public": host_key.with_suffix(".pub").read_text().strip(),
        },
        "write_files": [{"path": "/etc/hosts", "content": f"127.0.0.1 localhost\n{hosts}"}],
        # Generating another locale and updating package lists takes time and is not necessary.
        "locale": "C.UTF-8",
        "package_update": False,
    }
    addresses = [f"{machine.address}/{spec.machine_cidr.prefixlen}"]
    if spec.has_ipv6:
        addresses.append(f"{spec.map_to_ipv6(machine.address)}/{spec.machine_cidr_ipv6.prefixlen}")
    interface = {
        "match": {"macaddress": mac_address},
        "dhcp4": False,
        "dhcp6": False,
        "addresses": addresses,
        "routes": [{"to": "0.0.0.0/0", "via": str(spec.gateway)}],
        # Without netplan, cloud-init 22.4 turns a route to ::/0 into one to ::/64.
        **({"gateway6": str(spec.gateway_ipv6)} if spec.has_ipv6 else {}),
        "nameservers": {"addresses": [line.split()[1] for line in name_servers.splitlines()]},
    }
    cloud_config = f"#cloud-config\n{json.dumps(user_data, indent=1)}\n"
    # cloud-init runs once for each instance ID, so changed data needs a new ID.
    digest = hashlib.sha256(f"{cloud_config}{interface}".encode()).hexdigest()
    instance = f"{spec.name}-{machine.name}-{digest[:12]}"
    return {
        "meta-data": json.dumps({"instance-id": instance, "local-hostname": machine.name}) + "\n",
        "user-data": cloud_config,
        "network-config": json.dumps({"version": 2, "ethernets": {"lab": interface}}, indent=1) + "\n",
    }


def iso(contents: Mapping[str, str]) -> bytes:
    """Creates an ISO image with these files and the label CIDATA, which cloud-init searches for."""
    import pycdlib  # imported here, because the inventory is read often and rarely needs it

    disk = pycdlib.PyCdlib()
    stream = io.BytesIO()
    disk.new(interchange_level=3, joliet=3, rock_ridge="1.09", vol_ident="CIDATA")
    for place, (name, text) in enumerate(sorted(contents.items())):
        data = text.encode()
        disk.add_fp(io.BytesIO(data), len(data), f"/FILE{place}.;1", rr_name=name, joliet_path=f"/{name}")
    disk.write_fp(stream)
    disk.close()
    return stream.getvalue()


RESOLV_CONFS = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""If systemd-resolved runs, the first file contains its own loopback address and the second the name servers that it
uses.
"""


def host_name_servers(files: Sequence[Path] = RESOLV_CONFS) -> str:
    """Returns those of this host's name servers that machines can reach, as resolv.conf lines."""
    for file in files:
        lines = [line.split() for line in file.read_text(errors="replace").splitlines()] if file.exists() else []
        servers = [words[1] for words in lines if words[:1] == ["nameserver"] and len(words) > 1]
        if reached := [server for server in servers if _is_reachable(server)]:
            return "".join(f"nameserver {server}\n" for server in reached)
    return ""


def _is_reachable(server: str) -> bool:
    """Returns False for an address that is valid only on this host or on one of its links, and for other texts."""
    try:
        address = ip_address(server)
    except ValueError:
        return False
    is_on_link = address.version == 6 and (address.is_link_local or "%" in server)
    return not (address.is_loopback or address.is_unspecified or is_on_link)
