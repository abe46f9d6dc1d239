"""Follows the tutorial "From three machines to an application" in a new Debian root that has only the wheel.

The reader is an unprivileged user. The machines are plain servers, which are as before after `destroy`, or containers.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from tests.support.clean_root import ENTER, PATH, copy_download_settings, make_clean_root
from tests.support.docker_host import DockerHost
from tests.support.docs_pages import Reader, blocks_of, follow
from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import DIRECTORY, IS_KEPT, NETWORK, Clusters, Machines, run
from tests.support.provisioner.clusters.machine_state import compare, read_state

TUTORIAL = ROOT / "docs" / "tutorials" / "three_machines.md"
USER_ID, HOME = 4321, Path("/srv/reader")
ADDRESSES = {"192.0.2.11": "master-1", "192.0.2.21": "worker-1", "192.0.2.22": "worker-2"}
TIMEOUT_S = 1800


@pytest.fixture(scope="module")
def root(needs: Callable[..., None]) -> Iterator[Path]:
    """Debian with what the tutorial asks for."""
    needs("mmdebstrap", "unshare", root=True)
    directory = DIRECTORY / "clean-root"
    if not (IS_KEPT and directory.exists()):
        shutil.rmtree(directory, ignore_errors=True)
        DIRECTORY.mkdir(parents=True, exist_ok=True)
        make_clean_root(directory, "python3-venv,openssh-client,curl")
        shutil.copy(clients.ensure_release(clients.RELEASE), directory / "usr/bin/kubectl")
        run(["chroot", str(directory), "useradd", f"--uid={USER_ID}", f"--home-dir={HOME}", "reader"])
    yield directory
    if not IS_KEPT:
        shutil.rmtree(directory)


@pytest.fixture
def home(root: Path) -> Path:
    """The reader's home directory, with the wheel. Only the cache of an earlier test remains."""
    directory = root / HOME.relative_to("/")
    directory.mkdir(exist_ok=True)
    for entry in directory.iterdir():
        if entry.name != ".cache":
            shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    run([sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", f"--wheel-dir={directory}", str(ROOT)])
    return directory


def follow_as_user(text: str, root: Path, tmp_path: Path, outer: Sequence[str] = ()) -> None:
    """`outer` is the start of the command line that enters the root."""
    run(["chown", "--recursive", f"{USER_ID}:{USER_ID}", str(root / HOME.relative_to("/"))])
    page = tmp_path / TUTORIAL.name
    page.write_text(re.sub(r"<!-- run by: .* -->", "", text))
    drop = ("setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups")
    enter = (*outer, "unshare", "--mount", "--propagation=private", "sh", "-ec", ENTER, str(root), *drop)
    environment = {"HOME": str(HOME), "PATH": PATH, **copy_download_settings(root)}
    follow(page, Reader(HOME, environment, root, enter, TIMEOUT_S))


def adapt_to_machines(text: str, machines: Machines, home: Path) -> str:
    """Gives the reader SSH access to the machines, and returns the text with their addresses."""
    (home / ".ssh").mkdir(mode=0o700)
    for file in (machines.key, machines.known_hosts):
        shutil.copy(file, home / ".ssh")
    for example, name in ADDRESSES.items():
        text = text.replace(example, machines.addresses[name])
    return text


def test_readme_installs_a_cluster(clusters: Clusters, root: Path, home: Path, tmp_path: Path) -> None:
    machines = clusters.boot(workers=2, release="trixie")
    install = next(blocks_of(TUTORIAL.read_text())).text
    blocks = blocks_of((ROOT / "README.md").read_text())
    (create,) = (block.text for block in blocks if block.value.endswith(Path(__file__).name))
    text = f"```sh\n{install}{create}kfs cluster check\n```\n"
    follow_as_user(adapt_to_machines(text, machines, home), root, tmp_path)


def test_an_unprivileged_user_deploys_to_own_machines_and_restores_them(
    clusters: Clusters, root: Path, home: Path, tmp_path: Path
) -> None:
    machines = clusters.boot(workers=2, release="trixie")
    before = {name: read_state(machines, name) for name in machines.addresses}

    follow_as_user(adapt_to_machines(TUTORIAL.read_text(), machines, home), root, tmp_path)

    assert {name: compare(state, read_state(machines, name)) for name, state in before.items()} == {
        name: [] for name in before
    }
    assert "kfs-demo" not in (home / ".kube" / "config").read_text()
    assert os.listdir(home / ".local/state/k8sfromscratch/clusters") == []


def test_a_user_with_only_docker_has_a_cluster(
    needs: Callable[..., None], root: Path, home: Path, tmp_path: Path
) -> None:
    """The page's steps, with the changes that its introduction describes."""
    needs("dockerd", "docker", "iptables", "nft", "ip", root=True)
    init = "kfs cluster init --name demo --provider docker --workers 1\necho 'ports: 30080:30080' >>cluster.yaml\n"
    text, count = re.subn(
        r"kfs cluster init --name demo --masters .*?```text.*?(?=```)", init, TUTORIAL.read_text(), flags=re.S
    )
    assert count == 1
    text = text.replace("localhost/kfs-busybox:1", "busybox")
    text = text.replace("192.0.2.21", "127.0.0.1").replace("worker-2   Ready…\n", "").replace(".yaml:17:", ".yaml:11:")
    host = DockerHost(CACHE_DIR / "docker-host", NETWORK.network_address.packed[1])
    try:
        host.start()
        socket = root / "run" / "docker.sock"
        socket.touch()
        os.chown(host.url.removeprefix("unix://"), USER_ID, USER_ID)
        bind = 'mount --bind "$0" "$1" && shift && exec "$@"'
        outer = (*host.prefix, "unshare", "--mount", "sh", "-c", bind, host.url.removeprefix("unix://"), str(socket))
        follow_as_user(text, root, tmp_path, outer)
        for listing in (["ps", "--all"], ["volume", "ls"], ["network", "ls"]):
            label = "--filter=label=io.k8sfromscratch.cluster=demo"
            assert run(["docker", f"--host={host.url}", *listing, "--quiet", label]).stdout == ""
    finally:
        host.stop()
