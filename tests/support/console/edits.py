"""Helpers that several tests share. Subject: console, edits."""

import re
import subprocess

import yaml
from playwright.sync_api import Locator, Page, expect

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.programs.console_page import TIMEOUT_S

LARGE = 2**53 + 1
"""JavaScript rounds this number."""
THINGS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec:
  group: example.com
  names: {kind: Thing, plural: things}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""


def kubectl(cluster: BlockingCluster, *words: str) -> str:
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", *words]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def define_things(cluster: BlockingCluster) -> None:
    cluster.apply(yaml.safe_load(THINGS))
    cluster.wait_for("crd/things.example.com", "Established", timeout_s=TIMEOUT_S)


def editor(page: Page) -> Locator:
    return page.get_by_role("textbox", name="YAML")


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def expect_notes(page: Page, title: str, *notes: str) -> None:
    report = page.get_by_role("alert", name="Not stored")
    expect(report.get_by_role("heading")).to_contain_text(title)
    expect(report.get_by_role("listitem")).to_have_text([re.compile(re.escape(note)) for note in notes])
    expect(page.get_by_text("Saved.")).to_be_hidden()
