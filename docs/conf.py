"""Sphinx's settings. The source directory is the repository, so that links between all Markdown files are checked."""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from k8sfromscratch import __version__  # noqa: E402

project = "k8sfromscratch"
release = __version__
root_doc = "docs/index"
include_patterns = ["*.md", "docs/**.md", "examples/**.md", "tests/findings/README.md", "tests/README.md"]
# Sphinx would also walk through these folders, and the lab's contain whole file systems.
exclude_patterns = [
    ".*",
    "console",
    "k8sfromscratch",
    "tests/[!f]*/*",
    "tests/fast",
    "roles",
    "templates",
    "build",
    "dist",
]

extensions = ["myst_parser", "sphinxcontrib.mermaid"]
myst_enable_extensions = ["colon_fence"]
myst_fence_as_directive = ["mermaid"]
myst_heading_anchors = 4
# Quotes and dashes appear as they are written: `--flag`, not an en dash.
smartquotes = False

html_theme = "furo"
html_title = "k8sfromscratch"
# The redirect from the site's root to the first page.
html_extra_path = ["redirect"]
