"""Creates the SSH keys of the lab: one for the user, one for each machine, and a separate known_hosts file.

The machines' host keys are created here and written into their file systems, so that SSH can verify each machine from
the first connection. A rebuilt machine keeps its address and its key. The user's own known_hosts is not changed. All
keys exist before the first connection, because pyinfra reads known_hosts only once.
"""

from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.provisioning.model.state_directory import StateDirectory


def ensure(state_directory: StateDirectory, hosts: Mapping[str, str]) -> None:
    """`hosts` has the name in known_hosts of each machine."""
    _ensure_key(state_directory.ssh_key, "lab")
    lines = []
    for machine, host in hosts.items():
        host_key = state_directory.locate_host_key(machine)
        _ensure_key(host_key, machine)
        kind, value, *_ = host_key.with_suffix(".pub").read_text().split()
        lines.append(f"{host} {kind} {value}\n")
    # A machine that has left the configuration must be reached once more.
    file = state_directory.known_hosts
    earlier = file.read_text().splitlines(keepends=True) if file.exists() else []
    listed = {line.partition(" ")[0] for line in lines}
    lines += [line for line in earlier if line.partition(" ")[0] not in listed]
    if lines != earlier:
        replace_file(file, "".join(lines).encode())


def _ensure_key(file: Path, comment: str) -> None:
    """Creates a key pair if it is incomplete. The private key is renamed last, so an existing private key always has a
    public one.
    """
    if not file.exists() or not file.with_suffix(".pub").exists():
        # Imported here, because they load slowly and most runs create no key.
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
        from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        file.unlink(missing_ok=True)
        key = Ed25519PrivateKey.generate()
        public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
        replace_file(file.with_suffix(".pub"), f"{public} {comment}\n".encode())
        replace_file(file, key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()), 0o600)
