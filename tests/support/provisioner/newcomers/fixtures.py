"""A new machine: Debian with only what the first pages ask for.

The machine is a root directory with a mount namespace. It shares the kernel, the processes and the network with the host,
and gets the host's settings for package downloads.
"""

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.clean_root import PATH, copy_download_settings, make_clean_root
from tests.support.docs_pages import Reader
from tests.support.programs import clients

TIMEOUT_S = 3400
HOLD = """
mount --bind "$0" "$0" && cd "$0"
for name in dev proc sys; do mount --rbind /$name $name; done
mount -t tmpfs -o mode=755 tmpfs run
for folder; do mkdir -p ".$folder" && mount --bind "$folder" ".$folder"; done
pivot_root . mnt && umount --lazy /mnt
echo ready && exec cat
"""
"""Keeps the mounts until its input ends, because a lab outlives its command. systemd-nspawn does not work in a chroot."""


@dataclass(frozen=True)
class Machine:
    root: Path
    enter: tuple[str, ...]

    def clone(self, name: str, user_id: int = 0) -> Reader:
        """Clones the repository into a new home directory, and returns a reader that starts in the clone."""
        home = self.root / "home" / name
        subprocess.run(["git", "clone", "--quiet", "--no-tags", ROOT, home / "checkout"], check=True)
        subprocess.run(["chown", "--recursive", f"{user_id}:{user_id}", home], check=True)
        path = "/usr/local/bin:/usr/bin:/bin" if user_id else PATH  # Debian gives sbin only to root
        environment = {"HOME": f"/home/{name}", "PATH": path, **copy_download_settings(self.root)}
        enter = (*self.enter, f"--setuid={user_id}", f"--setgid={user_id}")
        return Reader(Path("/home", name, "checkout"), environment, self.root, enter, TIMEOUT_S)

    @contextmanager
    def clone_for_lab(self) -> Iterator[Reader]:
        """Yields a reader that has kubectl, and removes its lab afterward."""
        assert not Path("/sys/class/net/kfs-br0").exists(), "the test needs the name of your lab: run `make lab-down`"
        shutil.copy(clients.ensure(), self.root / "usr/local/bin/kubectl")
        reader = self.clone("lab")
        try:
            yield reader
        finally:
            reader.run(f"make -C {reader.checkout} lab-down")


@contextmanager
def create_machine(root: Path, release: str, packages: str = "python3,make", *shared: str) -> Iterator[Machine]:
    """`shared` are folders of this host that the machine has too."""
    make_clean_root(root, packages, release)
    command = ["unshare", "--mount", "--propagation=private", "sh", "-ec", HOLD, str(root), *shared]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout is not None and holder.stdout.readline() == "ready\n"
        yield Machine(root, ("nsenter", "--mount", f"--target={holder.pid}"))
    shutil.rmtree(root)  # its mounts are only in the other namespace


@pytest.fixture(params=["bookworm", "trixie"])
def machine(request: pytest.FixtureRequest, tmp_path: Path, needs: Callable[..., None]) -> Iterator[Machine]:
    needs("mmdebstrap", "unshare", root=True)
    with create_machine(tmp_path / "machine", request.param) as created:
        yield created
