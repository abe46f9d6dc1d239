"""Helpers that several tests share. Subject: console, page."""

import base64
from pathlib import Path

from playwright.sync_api import Page

from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX

POLL_MS = 50


def deployment(name: str, namespace: str = "default", replicas: int = 2, **annotations: str) -> dict[str, object]:
    metadata = {"labels": {"app": name}, "annotations": {f"{PREFIX}{key}": text for key, text in annotations.items()}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": metadata, "spec": {"containers": [{"name": "app", "image": "nginx"}]}},
        },
    }


def edit(page: Page, old: str, new: str) -> None:
    """Replaces the first `old` in the editor. The text can change until the editor has the focus."""
    editor = page.get_by_role("textbox", name="YAML")
    editor.focus()
    text = editor.input_value()
    assert old in text
    editor.fill(text.replace(old, new, 1))


def take_screenshot(page: Page, folder: Path | None, name: str) -> None:
    if folder is not None:
        options = {"format": "webp", "quality": 80}  # a fifth of the size of a PNG
        answer = page.context.new_cdp_session(page).send("Page.captureScreenshot", options)
        (folder / f"console-{name}.webp").write_bytes(base64.b64decode(answer["data"]))


DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gadgets.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: gadgets, singular: gadget, kind: Gadget}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
"""
