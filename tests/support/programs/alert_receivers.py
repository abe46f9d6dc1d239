"""A webhook and a mail server that record what Alertmanager sends them."""

import json
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email import message_from_bytes, policy
from email.message import EmailMessage
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from k8sfromscratch.component_base.tls import pki
from tests.support.programs.ports import free_port

TOKEN = "t0ken-of-the-webhook"
PASSWORD = 'pass: "w0rd" {{ of the $mail'


@dataclass
class Receivers:
    setting: dict[str, Any] = field(default_factory=dict)
    """The value of `alerts` for these servers."""
    calls: list[tuple[float, str, dict[str, Any]]] = field(default_factory=list)
    """The monotonic time, the path and the body of each accepted request."""
    mails: list[EmailMessage] = field(default_factory=list)
    is_refusing: bool = False

    def list_messages(self, path: str = "hook") -> list[dict[str, Any]]:
        return [body for _, called, body in self.calls if called == f"/{path}/{TOKEN}"]

    async def handle_DATA(self, _server: Any, _session: Any, envelope: Any) -> str:
        self.mails.append(message_from_bytes(envelope.content, policy=policy.default))
        return "250 OK"

    def authenticate(self, *arguments: Any) -> AuthResult:
        is_valid = tuple(arguments[-1]) == (b"kfs", PASSWORD.encode())
        return AuthResult(success=is_valid and not self.is_refusing, handled=False)


@contextmanager
def serve_receivers(address: str, folder: Path) -> Iterator[Receivers]:
    """Listens on an address of this host. The mail server demands TLS and a password."""
    receivers = Receivers()

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if receivers.is_refusing:
                return self.send_error(503, explain=f"there is no {self.path}")
            receivers.calls.append((time.monotonic(), self.path, body))
            self.send_response(204)
            return self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    key = pki.make_key()
    certificate = pki.issue(pki.Spec("mail", ip_addresses=(address,), usages=("server",)), key, None, datetime.now(UTC))
    (folder / "mail.crt").write_bytes(pki.certificate_pem(certificate))
    (folder / "mail.key").write_bytes(pki.key_pem(key))
    (folder / "password").write_text(f"{PASSWORD}\n")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "mail.crt", folder / "mail.key")
    login = {"require_starttls": True, "auth_required": True, "authenticator": receivers.authenticate}
    login["auth_exclude_mechanism"] = ["LOGIN"]  # Alertmanager knows other prompts than those of aiosmtpd
    mail = Controller(receivers, address, free_port(), server_hostname="mail", tls_context=tls, **login)
    with ExitStack() as stack:
        web = stack.enter_context(ThreadingHTTPServer((address, 0), Webhook))
        threading.Thread(target=web.serve_forever, args=(0.05,), daemon=True).start()
        stack.callback(web.shutdown)
        mail.start()
        stack.callback(mail.stop)
        receivers.setting = {
            "webhook": f"http://{address}:{web.server_port}/hook/{TOKEN}",
            "heartbeat": f"http://{address}:{web.server_port}/heartbeat/{TOKEN}",
            "mail": {
                "server": f"{address}:{mail.port}",
                "sender": "cluster@example.org",
                "to": ["ops@example.org", "boss@example.org"],
                "user": "kfs",
                "password_file": str(folder / "password"),
            },
            "ca_file": str(folder / "mail.crt"),
        }
        yield receivers
