"""Helpers that several tests share. Subject: console, object pages."""

from playwright.sync_api import Locator, Page

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX

IMAGE = "registry.example.com/shop/storefront"


def panel(page: Page, title: str) -> Locator:
    return page.get_by_role("region", name=title, exact=True)


def build_pod(name: str, container: Object, annotations: dict[str, str], **spec: object) -> Object:
    metadata = {"name": name, "labels": {"app": name}, "annotations": {PREFIX + k: v for k, v in annotations.items()}}
    containers = [{"name": "app", "image": f"{IMAGE}:1", **container}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": containers, **spec}}


def confirm(page: Page, action: str) -> None:
    page.get_by_role("dialog").get_by_role("button", name=action).click()
