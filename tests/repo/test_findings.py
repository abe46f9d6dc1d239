"""tests/findings/README.md lists each finding."""

import re
from pathlib import Path

FINDINGS = Path(__file__).resolve().parents[1] / "findings"


def test_each_script_has_one_line() -> None:
    listed = re.findall(r"\]\((\w+\.sh)\)", (FINDINGS / "README.md").read_text())
    assert listed == sorted(script.name for script in FINDINGS.glob("*.sh"))
