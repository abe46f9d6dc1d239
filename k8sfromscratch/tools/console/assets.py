"""The files of the web page, which Vite builds from console/ into this package's folder `assets`."""

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.component_base.http.messages import Response

FOLDER = Path(__file__).parent / "assets"
BUILDER = Path(__file__).parents[3] / "scripts" / "build_console.py"
"""Only a checkout has it. A wheel contains the built page."""

CONTENT_TYPES = {
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".svg": "image/svg+xml",
    ".md": "text/plain; charset=utf-8",
}

HEADERS = {
    # The terminal writes its style sheet into the page. All scripts are files of this server.
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self' data:;"
    " style-src 'self' 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class AssetsMissing(Fatal):
    """The page was not built. The message contains the command that builds it."""


def build_if_missing() -> None:
    """Builds the page in a checkout, at the first use of the console. The builder prints its own errors."""
    if not (FOLDER / "index.html").exists() and BUILDER.exists():
        subprocess.run([sys.executable, BUILDER], check=False)


def load_assets(folder: Path = FOLDER) -> Mapping[str, Response]:
    """Returns the response for each path. Raises AssetsMissing."""
    if not (folder / "index.html").exists():
        raise AssetsMissing("this checkout contains no built console: run `make console`")
    assets = {f"/{file.relative_to(folder)}": _respond(file) for file in folder.rglob("*") if file.is_file()}
    return assets | {"/": assets["/index.html"]}


def _respond(file: Path) -> Response:
    # The names of all files except index.html contain a hash of their content.
    cached = "no-cache" if file.suffix == ".html" else "public, max-age=31536000, immutable"
    return Response(200, file.read_bytes(), CONTENT_TYPES[file.suffix], {**HEADERS, "Cache-Control": cached})
