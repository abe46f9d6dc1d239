"""Code that writes rules for nft or nginx parses addresses with `core.network.families`, which rejects zones."""

import re
from pathlib import Path

NETWORK = Path(__file__).resolve().parents[2] / "k8sfromscratch" / "core" / "network"


def test_only_families_uses_the_parsers_that_accept_zones() -> None:
    users = {path.name for path in NETWORK.rglob("*.py") if re.search(r"\bip_(address|network)\b", path.read_text())}
    assert users == {"families.py"}
