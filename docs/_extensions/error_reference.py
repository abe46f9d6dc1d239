"""Sphinx directive `error-codes`: lists the provisioner's error codes with their meanings."""

from component_reference import GeneratedDirective
from sphinx.application import Sphinx

from k8sfromscratch.provisioning.codes import Code


def build_error_reference() -> str:
    """Returns a Markdown table in alphabetical order."""
    rows = sorted(f"| `{code.name}` | {code.value} |" for code in Code)
    return "\n".join(("| code | meaning |", "|---|---|", *rows)) + "\n"


class ErrorCodesDirective(GeneratedDirective):
    markdown = staticmethod(build_error_reference)


def setup(app: Sphinx) -> dict[str, bool]:
    app.add_directive("error-codes", ErrorCodesDirective)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
