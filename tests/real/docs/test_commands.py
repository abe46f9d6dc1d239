"""Runs the shell commands of all pages. `tests.support.docs_pages` describes how a page controls this."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.docs_pages import Reader, blocks_of, follow, missing_line

ROOT = Path(__file__).resolve().parents[3]
USER_FILES = ("KUBECONFIG", "KFS_STATE_DIR", "XDG_STATE_HOME")
MAIN_GUIDES = (
    *("clusters/lab", "clusters/machines", "clusters/settings", "clusters/grow_and_shrink", "clusters/workloads"),
    *("clusters/upgrade", "clusters/keys", "clusters/backup", "clusters/troubleshooting"),
    *("network/ingress", "network/gateway_api", "storage/persistent_volumes", "testing/kfs_up"),
)
PAGES = sorted(
    [
        *ROOT.glob("*.md"),
        *(page for folder in ("docs", "examples", ".github") for page in (ROOT / folder).rglob("*.md")),
    ]
)


def page_id(path: Path) -> str:
    return str(path.relative_to(ROOT))


def needs_a_run(path: Path) -> bool:
    return any(block.is_run_by() for block in blocks_of(path.read_text()))


@pytest.mark.parametrize("page", PAGES, ids=page_id)
def test_every_block_has_a_language(page: Path) -> None:
    """The tests recognize commands by the language `sh`. Any other language would hide them."""
    unclear = [
        block.line
        for block in blocks_of(page.read_text())
        if block.language in ("", "indented", "bash", "shell", "console")
    ]
    assert unclear == []


@pytest.mark.parametrize("page", PAGES, ids=page_id)
def test_marks_have_a_value(page: Path) -> None:
    assert [block.line for block in blocks_of(page.read_text()) if block.mark and not block.value] == []


@pytest.mark.parametrize("page", PAGES, ids=page_id)
def test_the_named_test_reads_the_page(page: Path) -> None:
    tests = {block.value for block in blocks_of(page.read_text()) if block.mark == "run by"}
    assert [test for test in tests if f'{page.name}"' not in (ROOT / test).read_text()] == []


def test_readme_is_short() -> None:
    assert len((ROOT / "README.md").read_text().splitlines()) <= 130


def test_a_test_runs_each_command_of_the_main_guides() -> None:
    guides = [ROOT / "README.md", *(ROOT / "docs/tutorials").glob("*.md")]
    guides += [ROOT / f"docs/howto/{name}.md" for name in MAIN_GUIDES]
    assert [guide for guide in guides if "<!-- not run" in guide.read_text()] == []


@pytest.mark.parametrize("page", [page for page in PAGES if needs_a_run(page)], ids=page_id)
def test_commands_of(page: Path, tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("kubectl", "make")
    if "\nhelm " in page.read_text():
        needs("helm")
    if "etcdctl" in page.read_text():
        needs("etcdctl")
    if "kfs run" in page.read_text():
        needs("busybox", "unshare", root=True)
    # Pages change the reader's kubeconfig and state directory.
    kept = {name: value for name, value in os.environ.items() if name not in USER_FILES}
    follow(page, Reader(ROOT, {**kept, "HOME": str(tmp_path)}, enter=hide_images(page, tmp_path)))


def hide_images(page: Path, directory: Path) -> tuple[str, ...]:
    """Returns the start of commands that see this directory instead of /var/lib, so that images do not stay there."""
    if "kfs run" not in page.read_text():
        return ()
    script = 'mount --bind "$0" /var/lib && exec "$@"'
    return ("unshare", "--mount", "sh", "-c", script, str(directory))


def test_output_may_differ_in_times_and_names_only() -> None:
    printed = "Waiting\nNAME   AGE\nweb-7957885594-9wc77   12s\nready in 1.2 s: https://127.0.0.1:5"
    assert missing_line("NAME  AGE\nweb-7957885594-xp757  1s\n", printed) is None
    assert missing_line("ready in 0.5 s: https://127.0.0.1:4", printed) is None
    assert missing_line("ready in …", printed) is None
    assert missing_line("db-7957885594-9wc77   12s", printed) == "db-7957885594-9wc77   12s"
    assert missing_line("web-7957885594-xp757  1s\nNAME  AGE", printed) == "NAME  AGE"
