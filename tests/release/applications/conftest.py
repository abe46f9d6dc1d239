"""Fixtures for real applications on the running lab (`make apps`).

The mark `application` names a test's application, followed by further images that it needs. The first line of the
test's docstring is the task on the page of results.
"""

import json
import subprocess
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack

import pytest

from k8sfromscratch.provisioning.providers.loader import load_spec
from tests.runners import applications_page as page
from tests.support.applications.application import Application, find_chart
from tests.support.applications.images import load_image
from tests.support.provisioner.lab.fixtures import Lab, kfs_cluster, kfs_machines, lab

__all__ = ["kfs_cluster", "kfs_machines", "lab"]

collect_ignore = [] if load_spec().masters > 1 else ["test_lost_master.py"]


@pytest.fixture(scope="session")
def fence(lab: Lab, needs: Callable[..., None]) -> Iterator[None]:
    """Rejects the lab's packets to other hosts, so that no program pulls an image or reports its use."""
    needs("ip", "nft", "dpkg", root=True)
    table = f"ip {lab.spec.name}_applications"
    rules = [f"add table {table}", f"add chain {table} fence {{ type filter hook forward priority -10; }}"]
    for route in json.loads(subprocess.check_output(["ip", "-json", "route", "show", "default"])):
        rules.append(f'add rule {table} fence ip saddr {lab.spec.machine_cidr} oifname "{route["dev"]}" reject')
    subprocess.run(["nft", "; ".join(rules)], check=True)
    yield
    subprocess.run(["nft", f"delete table {table}"], check=True)


@pytest.fixture
def app(request: pytest.FixtureRequest, lab: Lab, fence: None) -> Iterator[Application]:
    mark = request.node.get_closest_marker("application")
    application = Application(lab, mark.args[0])
    for image in (*mark.args, *(mark.kwargs.get("chart_images", ()) if find_chart(application.name) else ())):
        load_image(lab, image)
    with ExitStack() as cleanup:
        application.install(cleanup)
        yield application


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.when == "call" or not report.passed:
        name, task = item.get_closest_marker("application").args[0], item.function.__doc__.partition("\n")[0]
        page.record(name, task, ", ".join([report.outcome, *(f"{key} {value}" for key, value in item.user_properties)]))
    return report
