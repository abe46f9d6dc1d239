"""Runs the commands of the guides that need a lab with the default settings."""

from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import Reader, blocks_of, follow
from tests.support.provisioner.newcomers.fixtures import create_machine

GUIDES = ROOT / "docs/howto"
TEST = "tests/search/provisioner/newcomers/test_guides.py"


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[Reader]:
    needs("mmdebstrap", "unshare", root=True)
    root = tmp_path_factory.mktemp("guides") / "machine"
    with create_machine(root, "bookworm", "python3,make,curl,openssl") as machine, machine.clone_for_lab() as reader:
        reader.run('export KUBECONFIG="$PWD/.lab/admin.kubeconfig" PATH="$PATH:$PWD/.venv/bin"')
        yield reader


@pytest.fixture
def reader(checkout: Reader) -> Reader:
    """A reader with a new lab, because the guides change settings of the whole cluster."""
    checkout.run(f"cd {checkout.checkout}; make lab-down; make lab")
    return checkout


@pytest.mark.parametrize("page", ["ingress.md", "gateway_api.md", "load_balancers.md", "network_policies.md"])
def test_guides_for_the_network(reader: Reader, page: str) -> None:
    reader.run('cd "$(mktemp --directory)"')
    follow(GUIDES / "network" / page, reader, TEST)


def run_block(reader: Reader, page: str, word: str) -> str:
    """Runs the only block of a page about clusters that contains `word`."""
    blocks = blocks_of((GUIDES / "clusters" / page).read_text())
    (commands,) = (block.text for block in blocks if block.value == TEST and word in block.text)
    return reader.run(commands)


@pytest.fixture
def reader_without_lab(checkout: Reader) -> Iterator[Reader]:
    checkout.run(f"cd {checkout.checkout}; make lab-down")
    before = checkout.environment
    yield checkout
    checkout.run("make lab-down")
    checkout.environment = before


@pytest.mark.parametrize("word", ["get nodes", "LAB_WORKERS", "LAB_DISK_GB", "LAB_CONTROL_PLANE", "LAB_RUNTIME", "two"])
def test_settings_of_the_lab(reader_without_lab: Reader, word: str) -> None:
    assert "is ready" in run_block(reader_without_lab, "lab.md", word)


def test_machines_without_a_cluster(reader_without_lab: Reader) -> None:
    reader_without_lab.run('make tools; cd "$(mktemp --directory)"')
    try:
        for word in ("name: trial", "--power-off"):
            assert "10.91.0.101" in run_block(reader_without_lab, "lab.md", word)
    finally:
        reader_without_lab.run(f"kfs cluster destroy -f trial.yaml --yes; cd {reader_without_lab.checkout}")


def test_snapshots_of_the_lab(reader: Reader) -> None:
    reader.run("kubectl run kept --image=busybox --image-pull-policy=IfNotPresent -- sleep inf")
    run_block(reader, "lab.md", "snapshot save")
    run_block(reader, "lab.md", "snapshot export")
    reader.run("make lab-down")
    try:
        assert "kept" in run_block(reader, "lab.md", "--name ci")
    finally:
        reader.run("kfs cluster destroy --name ci --yes --if-exists")


def test_another_master_serves_without_the_first(reader_without_lab: Reader) -> None:
    run_block(reader_without_lab, "grow_and_shrink.md", "LAB_MASTERS")
    reader_without_lab.run("kfs cluster stop --name kfs master-1")
    assert "worker-1" in run_block(reader_without_lab, "grow_and_shrink.md", "--context")


def test_sections_about_the_machines(reader: Reader) -> None:
    """The other sections of these pages use `kfs up`."""
    for page in ("logs.md", "inspect.md"):
        blocks = blocks_of((GUIDES / "observability" / page).read_text())
        assert len(reader.run("".join(block.text for block in blocks if block.value == TEST)).splitlines()) > 1, page
