"""The console's drawing of the start order, in Chromium."""

from playwright.sync_api import Page, expect

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.programs.console_page import activate
from tests.support.tools.inspection.why_annotations import add_service


def test_the_drawing_shows_the_order_and_follows_changes(cluster: BlockingCluster, page: Page) -> None:
    page.get_by_role("link", name="Start order").click()
    expect(page.get_by_text("No workload waits for another one.")).to_be_visible()
    add_service(cluster, "shop", "service/api, service/db")
    add_service(cluster, "api", "service/db")
    add_service(cluster, "loop", "service/loop")
    expect(page.get_by_role("link", name="deployment/loop: 1 pod waiting for a cycle")).to_be_visible()
    names = (
        "service/db: does not exist",
        "deployment/api: 1 pod waiting",
        "service/api: has no ready",
        "deployment/shop",
    )
    lefts = [page.get_by_role("link", name=name).evaluate("box => box.offsetLeft") for name in names]
    assert lefts == sorted(set(lefts))
    expect(page.locator(".start-order .arrow")).to_have_count(6)

    add_service(cluster, "db", "")
    activate(page.get_by_role("link", name="service/api: has a ready endpoint"))
    expect(page.get_by_role("heading", name="api", exact=True)).to_be_visible()
