"""The page about hardened machines lists exactly the variants that tests/search/provisioner/clusters deploys to."""

import re
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[3]


def test_each_variant_has_a_row_with_its_result() -> None:
    tested = yaml.safe_load((ROOT / "tests/search/provisioner/clusters/machine_variants.yaml").read_text())
    page = (ROOT / "docs/howto/clusters/hardened_machines.md").read_text()
    rows = dict(re.findall(r"^\| (.+?) \| (works|refused)\b", page, re.MULTILINE))
    assert rows == {name: result for result in tested for variants in tested[result].values() for name in variants}
