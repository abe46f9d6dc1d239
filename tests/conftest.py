"""Common fixtures, the tests' requirements for the machine, and their division between `make test` and `make e2e`.

A test that needs root or a program calls `needs`. If the machine does not have it, the test is skipped with the reason.
With KFS_REQUIRE=all (in CI) it fails instead, so that no test is skipped unnoticed.

`make test` needs only Python, so it leaves out the tests with the mark `e2e`. A test gets this mark if it uses `needs`
or is in one of the `E2E_PATHS`.
"""

import gc
import os
import random
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.component_base.memory import YOUNG_MAX

# Examples have no time limit, because Hypothesis would otherwise fail one that takes 200 ms on a busy machine. The
# examples are the same in each run, so that only a change of the code can change the result. KFS_FUZZ=all selects new
# ones.
settings.register_profile(
    "any machine",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=os.environ.get("KFS_FUZZ") != "all",
    print_blob=True,
)
settings.load_profile("any machine")

E2E_PATHS = (
    # They use the whole product as a user does: through a browser, the documentation, a wheel, kubectl or machines.
    "tests/release/applications/",
    "tests/real/tools/console/",
    "tests/real/docs/",
    "tests/e2e/",
    "tests/release/install/",
    "tests/search/provisioner/newcomers/",
    "tests/real/cluster/kubectl/",
    # They run whole clusters many times, with generated input or faults.
    "tests/search/cluster/etcd_under_faults/",
    "tests/search/cluster/components/apiserver/test_odd_objects.py",
    "tests/search/cluster/components/controller_manager/test_cost_of_controllers.py",
    "tests/search/cluster/embedded/test_simulation.py",
    "tests/search/cluster/embedded/test_churn.py",
    "tests/search/cluster/fuzz/",
    "tests/real/cluster/upstream_controllers/test_replay.py",
    "tests/search/cluster/controllers_beside_upstream/test_search.py",
    "tests/search/provisioner/on_fakes/test_damage.py",
    "tests/search/provisioner/on_fakes/test_interruptions.py",
    "tests/real/cluster/upstream_answers/test_generated_objects.py",
    "tests/real/cluster/security/test_generated_rights.py",
    "tests/search/cluster/simulation/",
)

_ROOT = Path(__file__).parents[1]
_E2E_PREFIXES = tuple(f"{_ROOT}/{path}" for path in E2E_PATHS)
_IS_E2E = pytest.StashKey[bool]()
"""Whether the running test has the mark `e2e`."""


def pytest_configure() -> None:
    """Finalizes the fixtures after SIGTERM, and after SIGINT even if a shell started the tests in the background."""
    raise_on_signals()
    gc.set_threshold(YOUNG_MAX)  # as in the services


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--shuffle", type=int, metavar="SEED", help="run the files, and the tests of each, in random order"
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Keeps `make test` from importing the `E2E_PATHS`. None leaves the decision to pytest's `--ignore`."""
    if config.getoption("markexpr") == "not e2e" and f"{collection_path}/".startswith(_E2E_PREFIXES):
        return True
    return None


@pytest.hookimpl(tryfirst=True)  # before pytest selects tests by their marks
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Sets the mark `e2e`, and shuffles the tests for `--shuffle`."""
    for item in items:
        if "needs" in getattr(item, "fixturenames", ()) or str(item.path).startswith(_E2E_PREFIXES):
            item.add_marker(pytest.mark.e2e)
    if (seed := config.getoption("--shuffle")) is not None:
        rng = random.Random(seed)
        places = {path: rng.random() for path in sorted({item.path for item in items})}
        items.sort(key=lambda item: (places[item.path], rng.random()))


def pytest_collection_finish() -> None:
    """Hides the collected tests from the garbage collector, which would otherwise walk them in each full collection."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)  # before the fixtures
def pytest_runtest_setup(item: pytest.Item) -> None:
    item.config.stash[_IS_E2E] = item.get_closest_marker("e2e") is not None


def skip_or_fail(reason: str) -> None:
    """Ends the calling test: skips it, or fails it if all requirements are mandatory."""
    if os.environ.get("KFS_REQUIRE") == "all":
        pytest.fail(f"KFS_REQUIRE=all, and this machine lacks: {reason}", pytrace=False)
    pytest.skip(reason)


@pytest.fixture(scope="session")
def needs(pytestconfig: pytest.Config) -> Callable[..., None]:
    """`needs("etcdctl", "containerd", root=True)`: requires programs on PATH, and root."""

    def check(*programs: str, root: bool = False) -> None:
        assert pytestconfig.stash[_IS_E2E], "a test that requests `needs` only when it runs must have the mark `e2e`"
        if root and os.geteuid() != 0:
            skip_or_fail("root")
        for program in programs:
            if shutil.which(program) is None:
                skip_or_fail(f"the program {program!r}")

    return check
