"""Starts a program in its own network and mount namespaces, without root. `private_network` runs this module.

    command ◄─ control ─► this process: creates the namespaces, waits for the command, and becomes the program
            ◄─ sockets ─► a copy of it: creates sockets in the new network for the command, which stays outside

The network has only the loopback interface. One nftables rule redirects all TCP connections that leave it to a socket
of the command. The contents of mounts exist only in memory, and disappear with the program.
"""

import ctypes
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path

from k8sfromscratch.linux import mount_trees, mounts
from k8sfromscratch.native_runtime import namespaces
from k8sfromscratch.tools.develop.mounted_files import Files, write_files

REDIRECT_PORT = 1
"""No program uses the port of the obsolete service tcpmux."""
_ADDRESS, _ADDRESS_6 = "192.0.0.8", "100::8"
"""Source addresses that no network uses (RFC 7600, RFC 6666)."""
_RULES = f"""
table inet kfs {{
    chain redirect_tcp {{
        type nat hook output priority -100;
        ip daddr != {{ 127.0.0.0/8, {_ADDRESS} }} meta l4proto tcp redirect to :{REDIRECT_PORT}
        ip6 daddr != {{ ::1, {_ADDRESS_6} }} meta l4proto tcp redirect to :{REDIRECT_PORT}
    }}
    chain refuse_others {{
        type filter hook output priority 0;
        ip daddr != {{ 127.0.0.0/8, {_ADDRESS} }} meta l4proto != tcp drop
        ip6 daddr != {{ ::1, {_ADDRESS_6} }} meta l4proto != tcp drop
    }}
}}
"""
_PR_SET_PDEATHSIG = 1


def main() -> None:
    control, sockets = Connection(int(sys.argv[1])), socket.socket(fileno=int(sys.argv[2]))
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        staging, ipv6_networks, wanted = control.recv()
        try:
            _prepare(Path(staging), ipv6_networks, wanted)
        except OSError as error:
            control.send(str(error))
            sys.exit(1)
        _start_socket_server(sockets, control)
        # The program has no network without the command.
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)
        control.send("")
        command, environment = control.recv()
    except (EOFError, ConnectionError):
        sys.exit(1)
    control.close()
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    try:
        os.execvpe(command[0], command, environment)
    except (OSError, ValueError) as error:
        print(f"kfs: cannot run {command[0]}: {getattr(error, 'strerror', error)}", file=sys.stderr)
        sys.exit(127)


def _prepare(staging: Path, ipv6_networks: Sequence[str], wanted: Mapping[str, Files]) -> None:
    user, group, directory = os.geteuid(), os.getegid(), os.getcwd()
    try:
        namespaces.unshare(("net", "mnt"))
        is_mapped = False
    except PermissionError:
        # `ip` and `nft` keep their capabilities only as root of the namespace.
        _enter_user_namespace(f"0 {user}", f"0 {group}")
        namespaces.unshare(("net", "mnt"))
        is_mapped = True
    namespaces.prepare_host("", {}, ("net",))
    lines = [f"address add {_ADDRESS} dev lo", f"route add default dev lo src {_ADDRESS}"]
    if ipv6_networks:
        # With a default route, programs would prefer IPv6 for the internet, even if this computer cannot use it.
        lines += [f"address add {_ADDRESS_6} dev lo nodad", *(f"route replace {each} dev lo" for each in ipv6_networks)]
    _run("ip", "-batch", "-", text="\n".join(lines) + "\n")
    _run("nft", "--file", "-", text=_RULES)
    _mount_all(staging, wanted)
    os.chdir(directory)
    if is_mapped:
        _enter_user_namespace(f"{user} 0", f"{group} 0")


def _enter_user_namespace(users: str, groups: str) -> None:
    """The arguments are the number in the new namespace, and that in the present one."""
    try:
        namespaces.unshare(("user",))
        for name, text in (("setgroups", "deny"), ("uid_map", f"{users} 1"), ("gid_map", f"{groups} 1")):
            Path("/proc/self", name).write_text(text)
    except OSError as error:
        raise OSError(f"user namespaces are not available ({error.strerror})") from error


def _run(program: str, *words: str, text: str) -> None:
    path = shutil.which(program) or shutil.which(program, path="/usr/sbin:/sbin")
    if path is None:
        raise OSError(f"the program {program} is not installed")
    done = subprocess.run([path, *words], input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(f"{program} fails: {done.stderr.strip().splitlines()[0]}")


def _mount_all(staging: Path, wanted: Mapping[str, Files]) -> None:
    mounts.isolate_mounts()
    own_devices = {_mount_tmpfs(staging, 0o700)}
    for number, (name, files) in enumerate(sorted(wanted.items())):
        source, target = staging / str(number), Path(os.path.realpath(name))
        try:
            write_files(source, files)
            if not target.exists():
                parent = next(parent for parent in target.parents if parent.exists())
                if parent.stat().st_dev not in own_devices and not _is_workplace(parent):
                    own_devices.add(_replace_directory(parent, staging))
                write_files(target, {"": (b"", 0o644)} if source.is_file() else {})
            _bind(source, target)
        except OSError as error:
            raise OSError(f"{name} cannot be mounted ({error.strerror})") from error


def _is_workplace(directory: Path) -> bool:
    """Returns whether the program may save files there, which `_replace_directory` would lose."""
    places = {Path(os.path.realpath(place)) for place in (".", os.path.expanduser("~"), tempfile.gettempdir())}
    return os.access(directory, os.W_OK) and any(directory.is_relative_to(place) for place in places - {Path("/")})


def _replace_directory(directory: Path, staging: Path) -> int:
    """Replaces a directory by one in memory with the same entries, in which we may create more. Returns its device."""
    copy = Path(tempfile.mkdtemp(dir=staging))
    device = _mount_tmpfs(copy, directory.stat().st_mode & 0o7777 | 0o700)
    for entry in directory.iterdir():
        if entry.is_symlink():
            (copy / entry.name).symlink_to(entry.readlink())
            continue
        # The entry may have just been deleted, or be another user's FUSE mount.
        with suppress(FileNotFoundError, PermissionError):
            write_files(copy / entry.name, {} if entry.is_dir() else {"": (b"", 0o644)})
            _bind(entry, copy / entry.name)
    if directory == Path("/"):
        mounts.change_root(_open(copy))
    else:
        _bind(copy, directory)
    return device


def _mount_tmpfs(directory: Path, mode: int) -> int:
    mounts.mount_tmpfs(_open(directory), mode=mode)
    return directory.stat().st_dev


def _bind(source: Path, target: Path) -> None:
    descriptor = _open(target)
    try:
        with mount_trees.copied(str(source)) as tree:
            mount_trees.place(tree, descriptor)
    finally:
        os.close(descriptor)


def _open(path: Path) -> int:
    """Returns a descriptor that the start of the program closes."""
    return os.open(path, os.O_PATH)


def _start_socket_server(requests: socket.socket, control: Connection) -> None:
    """Answers each three bytes (family, type, protocol) with a new socket, in a process that is not the program's child."""
    if child := os.fork():
        os.waitpid(child, 0)
        requests.close()
        return
    try:
        os.setsid()
        control.close()
        os.closerange(0, 3)
        if os.fork() == 0:
            while request := requests.recv(3):
                try:
                    with socket.socket(*request) as created:
                        socket.send_fds(requests, [b"\0"], [created.fileno()])
                except OSError as error:
                    requests.send(bytes([error.errno or 1]))
    finally:
        os._exit(0)


if __name__ == "__main__":
    main()
