"""Runs the commands of the guides that need a lab with the default settings."""

from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.real.docs.pages import Reader, blocks_of, follow
from tests.search.provisioner.newcomers.conftest import create_machine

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


def test_sections_about_the_machines(reader: Reader) -> None:
    """The other sections of these pages use `kfs up`."""
    for page in ("logs.md", "inspect.md"):
        blocks = blocks_of((GUIDES / "observability" / page).read_text())
        assert len(reader.run("".join(block.text for block in blocks if block.value == TEST)).splitlines()) > 1, page
