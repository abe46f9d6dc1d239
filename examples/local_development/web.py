"""The next version of the Service `web`, which runs on your computer:

    kfs intercept service/web --port 8080 -- python3 web.py 8080

It uses the variables, the files and the names of the cluster, as it would in a pod.
"""

import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen


def build_page() -> str:
    # KFS_ROOT is empty on Linux, and not set in a pod.
    greeting = Path(os.environ.get("KFS_ROOT", "") + "/etc/web/greeting").read_text()
    with urlopen(os.environ["PRICES_URL"], timeout=10) as prices:
        return f"{greeting} to {os.environ['POD_NAMESPACE']}. {prices.read().decode()}"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        page = build_page().encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
