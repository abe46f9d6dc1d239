"""Splits URLs that clients send."""

import urllib.parse
from collections.abc import Callable

urlsplit: Callable[[str], urllib.parse.SplitResult] = getattr(
    urllib.parse.urlsplit, "__wrapped__", urllib.parse.urlsplit
)
"""The function of the standard library without its cache, which keeps the last 128 URLs of any length."""
