"""Helpers that several tests share. Subject: examples, examples."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
EXAMPLES = sorted(path.name for path in (ROOT / "examples").iterdir() if path.is_dir() and path.name[0] not in "._")
WITH_TESTS = [name for name in EXAMPLES if name not in ("exercises", "shop", "tilt")]
"""The others need a lab. Their tests are in tests/search and tests/release/shop."""
