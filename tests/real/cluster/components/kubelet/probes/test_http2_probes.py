"""HTTPS probes over HTTP/2, against nginx."""

import asyncio
import os
import socket
import subprocess

import pytest

from k8sfromscratch.components.kubelet.probes.http_get import NoResponse, Response, fetch
from k8sfromscratch.components.kubelet.probes.http_response import BODY_BYTES_MAX
from tests.support.programs.kubelet_files import write_certificate

NGINX = """
daemon off; user root; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {
        listen ADDRESS ssl http2;
        ssl_certificate tls.crt; ssl_certificate_key tls.key;
        location / { return 200 "$server_protocol $host $request_uri $http_x_a"; }
        location /moved { return 302 /new; }
        location /push { http2_push /new; return 200 ok; }
        location /sick { return 503 sick; }
        location /large { root .; }
    }
}
"""


@pytest.fixture(scope="module")
def origin(tmp_path_factory, needs):
    """Runs nginx. It inherits a listening socket, so clients can connect at once."""
    needs("nginx")
    folder = tmp_path_factory.mktemp("nginx")
    write_certificate(folder)
    (folder / "large").write_text("x" * 2**20)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address, descriptor = f"127.0.0.1:{listener.getsockname()[1]}", listener.fileno()
        (folder / "nginx.conf").write_text(NGINX.replace("ADDRESS", address))
        command = ["nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"]
        process = subprocess.Popen(command, pass_fds=[descriptor], env={**os.environ, "NGINX": f"{descriptor};"})
    with process:
        yield f"https://{address}"
        process.terminate()


def get(url: str, *headers: tuple[str, str], is_hook: bool = False) -> Response:
    return asyncio.run(fetch(url, headers, 60, is_hook=is_hook))


def test_a_probe_uses_http2(origin):
    response = get(f"{origin}/%2F?a=%2F", ("Host", "app.example"), ("Connection", "keep-alive"), ("X-A", "b"))
    assert response == (200, "HTTP/2.0 app.example /%2F?a=%2F b")
    assert get(f"{origin}/moved") == (200, "HTTP/2.0 127.0.0.1 /new ")
    assert get(f"{origin}/sick") == (503, "sick")
    assert get(f"{origin}/large") == (200, "x" * BODY_BYTES_MAX)


def test_a_probe_disables_server_push(origin):
    assert get(f"{origin}/push") == (200, "ok")


def test_hooks_and_websocket_requests_use_http1(origin):
    assert get(origin, is_hook=True).body.startswith("HTTP/1.1")
    assert get(origin, ("Connection", "Upgrade"), ("Upgrade", "websocket")).body.startswith("HTTP/1.1")


def test_other_upgrades_fail(origin):
    with pytest.raises(NoResponse, match="invalid Upgrade"):
        get(origin, ("Upgrade", "other"))
