"""A process that starts supervisors by forking itself. This takes a few milliseconds, and a new Python takes 100 times that.

    runtime ──a socket──► fork server ──fork──► supervisor ──fork──► the container's program
       └──────────────── messages (`frames`) ───────┘

All supervisors share the memory of the modules, which this process has loaded. They continue if it ends.

A container could execute `/proc/self/exe` while a supervisor enters it, and thus the Python of the machine. It could then
open this file, write to it, and so change a program that root runs. The fork server therefore executes Python from a
read-only mount that only it has.
"""

import ctypes
import gc
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.mount_trees import READ_ONLY, copied, place, set_attributes
from k8sfromscratch.native_runtime import namespaces, seccomp
from k8sfromscratch.native_runtime.specification import DEFAULT_CAPABILITIES
from k8sfromscratch.native_runtime.tasks import serve_request

_PR_SET_NAME, _PR_SET_CHILD_SUBREAPER = 15, 36
_START = f"""import sys
sys.path.append({str(Path(__file__).resolve().parents[2])!r})  # this package may not be installed
from k8sfromscratch.native_runtime.fork_server import main
main()"""


def start_fork_server() -> tuple[subprocess.Popen[bytes], socket.socket]:
    """Returns the process and its socket. It ends when the socket is closed."""
    own, others = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with others:
        # With -P, Python does not load modules from the working directory, which may contain anything.
        command = [sys.executable, "-P", "-c", _START, str(others.fileno())]
        return subprocess.Popen(command, pass_fds=[others.fileno()], stdin=subprocess.DEVNULL), own


def request_connection(control: socket.socket) -> socket.socket:
    """Returns a connection to a new child of the fork server, which expects a REQUEST."""
    own, others = socket.socketpair()
    with others:
        socket.send_fds(control, [b"\0"], [others.fileno()])
    return own


def main() -> None:
    control = int(sys.argv[1])
    if len(sys.argv) == 2:
        _execute_from_readonly_mount(control)
    machine = int(sys.argv[2])
    namespaces.enter(machine)
    os.close(machine)
    _serve(socket.socket(fileno=control))


def _execute_from_readonly_mount(control: int) -> None:
    machine = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    os.set_inheritable(machine, True)
    os.set_inheritable(control, True)
    program = Path(sys.executable).resolve()
    namespaces.unshare(["mnt"])
    mounts.isolate_mounts()
    with copied(str(program)) as tree, Directory.at(program.parent) as directory:
        set_attributes(tree, READ_ONLY)
        with directory.locate(program.name) as target:
            place(tree, target)
    # Python finds its packages by the path with which it was called, which may be a link in a virtual environment.
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:], str(machine)])


def _serve(control: socket.socket) -> None:
    os.setsid()
    os.chdir("/")
    libc = ctypes.CDLL(None)
    libc.prctl(_PR_SET_NAME, b"kfs-containers", 0, 0, 0)
    libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    seccomp.compile_default(frozenset(DEFAULT_CAPABILITIES))
    gc.collect()
    gc.freeze()  # the collector would otherwise write to this memory in each child, and so copy it
    while True:
        data, descriptors, _, _ = socket.recv_fds(control, 1, 1)
        if not data:
            return
        if os.fork() == 0:
            control.close()
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            libc.prctl(_PR_SET_NAME, b"kfs-supervisor", 0, 0, 0)
            with socket.socket(fileno=descriptors[0]) as client:
                serve_request(client)
            return
        os.close(descriptors[0])
