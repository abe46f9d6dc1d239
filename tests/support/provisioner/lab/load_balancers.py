"""Helpers that several tests share. Subject: lab, load balancers."""

import http.client
import urllib.error
import urllib.request

from tests.support.provisioner.lab.fixtures import in_url


def fetch(address: str, timeout_s: float = 1.0) -> str | None:
    """Returns the body, or None if the server does not answer."""
    try:
        with urllib.request.urlopen(f"http://{in_url(address)}/", timeout=timeout_s) as answer:
            return answer.read().decode().strip()
    except (OSError, http.client.HTTPException):
        return None
