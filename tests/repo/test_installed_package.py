"""The wheel has `roles`, `templates` and the other linked files only below the package."""

import re

from k8sfromscratch.provisioning.paths import PACKAGE, ROOT


def test_linked_files_are_not_read_from_the_checkout() -> None:
    linked = [path.name for path in PACKAGE.iterdir() if path.is_symlink()]
    assert "templates" in linked
    pattern = re.compile(rf'\bROOT / "({"|".join(linked)})\b')
    files = (*PACKAGE.rglob("*.py"), *(ROOT / "roles").rglob("*.py"))
    assert [file for file in files if pattern.search(file.read_text())] == [], "use PACKAGE instead of ROOT"
