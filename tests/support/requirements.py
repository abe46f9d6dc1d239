"""Helpers that several tests share. Subject: support, requirements."""

import os

import pytest


def skip_or_fail(reason: str) -> None:
    """Ends the calling test: skips it, or fails it if all requirements are mandatory."""
    if os.environ.get("KFS_REQUIRE") == "all":
        pytest.fail(f"KFS_REQUIRE=all, and this machine lacks: {reason}", pytrace=False)
    pytest.skip(reason)
