"""A repository of Helm charts on the loopback address. The real helm packs the charts and writes the index."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from k8sfromscratch.provisioning.manifests.objects import run_program

VERSIONS = ("1.0.0", "2.0.0")
TEMPLATE = '{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}, data: {version: "{{ .Chart.Version }}"}}'


@contextmanager
def serve_charts(directory: Path) -> Iterator[str]:
    """Yields the URL. The chart `shop` has the `VERSIONS`, and writes its version to the ConfigMap `shop`."""
    chart, served = directory / "source" / "shop", directory / "served"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 0.0.1}")
    (chart / "templates" / "shop.yaml").write_text(TEMPLATE)
    for version in VERSIONS:
        run_program("helm", "package", str(chart), f"--version={version}", f"--destination={served}")
    run_program("helm", "repo", "index", str(served))
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(served))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
