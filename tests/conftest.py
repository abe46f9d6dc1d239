"""Common fixtures, and the tests' requirements for the machine. tests/README.md describes the tiers.

A test that needs root or a program calls `needs`. If the machine does not have it, the test is skipped with the reason.
With KFS_REQUIRE=all (in CI) it fails instead, so that no test is skipped unnoticed. Tests in tests/fast cannot use `needs`.
"""

import gc
import os
import random
import shutil
from collections.abc import Callable

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.component_base.memory import YOUNG_MAX
from tests.support.effort import IS_SEARCH, choose
from tests.support.requirements import skip_or_fail

# These helpers contain assertions, and suites that several tiers run.
pytest.register_assert_rewrite(*(f"tests.support.{name}" for name in ("cluster", "provisioner", "tools", "console")))

# Examples have no time limit, because Hypothesis would otherwise fail one that takes 200 ms on a busy machine. The
# examples are the same in each run, so that only a change of the code can change the result. KFS_FUZZ=all selects new
# ones, and more of them.
settings.register_profile(
    "any machine",
    max_examples=choose(20, search=100),
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=not IS_SEARCH,
    print_blob=True,
)
settings.load_profile("any machine")
if not IS_SEARCH:
    # Hypothesis parses all imported modules of the package, to use their constants in examples. This takes 9 s in each
    # process, and makes the examples depend on which other tests run. It has no setting to turn this off.
    providers.is_local_module_file = lambda path: False  # type: ignore[attr-defined]


def pytest_configure() -> None:
    """Finalizes the fixtures after SIGTERM, and after SIGINT even if a shell started the tests in the background."""
    raise_on_signals()
    gc.set_threshold(YOUNG_MAX)  # as in the services


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--shuffle", type=int, metavar="SEED", help="run the files, and the tests of each, in random order"
    )


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Shuffles the tests for `--shuffle`."""
    if (seed := config.getoption("--shuffle")) is not None:
        rng = random.Random(seed)
        places = {path: rng.random() for path in sorted({item.path for item in items})}
        items.sort(key=lambda item: (places[item.path], rng.random()))


def pytest_collection_finish() -> None:
    """Hides the collected tests from the garbage collector, which would otherwise walk them in each full collection."""
    gc.freeze()


@pytest.fixture(scope="session")
def needs() -> Callable[..., None]:
    """`needs("etcdctl", "containerd", root=True)`: requires programs on PATH, and root."""

    def check(*programs: str, root: bool = False) -> None:
        if root and os.geteuid() != 0:
            skip_or_fail("root")
        for program in programs:
            if shutil.which(program) is None:
                skip_or_fail(f"the program {program!r}")

    return check


@pytest.fixture(scope="session", autouse=True)
def _hide_backup_keys(tmp_path_factory):
    """Roles that run in this process must not write to the developer's own keys."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("k8sfromscratch.provisioning.paths.BACKUP_KEYS_DIR", tmp_path_factory.mktemp("backup-keys"))
        yield
