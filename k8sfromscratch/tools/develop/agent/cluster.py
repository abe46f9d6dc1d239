"""What the agent asks the cluster: names in its DNS, and the restoration of the Service with the pod's own account."""

import json
import os
import socket
import ssl
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from urllib.error import HTTPError

from k8sfromscratch.core.network.intercept.diversion import FIELD_MANAGER, Object, build_restoring_patch

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
REQUEST_TIMEOUT_S = 3.0


@dataclass(frozen=True)
class PodDns:
    """`searches` are the cluster's search domains, such as `shop.svc.cluster.local`. The last is the cluster's domain."""

    server: str
    searches: list[str]

    @classmethod
    def read(cls, path: Path = Path("/etc/resolv.conf")) -> "PodDns":
        lines = [words for line in path.read_text().splitlines() if (words := line.split())]
        server = next(words[1] for words in lines if words[0] == "nameserver")
        searches = next((words[1:4] for words in lines if words[0] == "search"), [])
        if len(searches) < 3 or not searches[1].startswith("svc."):
            raise SystemExit("the kubelet has not given this pod the cluster's DNS")
        return cls(server, searches)

    def find_address(self, name: str) -> str:
        """Returns the address of a name such as `web.shop`, or an empty string if it is not the cluster's. Blocks."""
        name = name.rstrip(".")
        is_complete = name.endswith(f".{self.searches[-1]}")
        for complete in [name] if is_complete else [f"{name}.{search}" for search in self.searches]:
            try:
                return str(socket.getaddrinfo(f"{complete}.", None, type=socket.SOCK_STREAM)[0][4][0])
            except (OSError, UnicodeError):
                continue
        return ""

    def has_name(self, address: str) -> bool:
        """Returns whether the address has a name in the cluster, as those of Services and their pods do. Blocks."""
        return socket.getnameinfo((address, 0), socket.NI_NUMERICSERV)[0].endswith(f".{self.searches[-1]}")


@dataclass(frozen=True)
class ServiceAccess:
    """The methods block."""

    namespace: str
    service: str
    agent: str

    def is_allowed(self) -> bool:
        try:
            self._call()
        except OSError:
            return False
        return True

    def restore(self) -> None:
        """Points the selector back to the pods. Raises PermissionError without the Role, and OSError."""
        try:
            service = self._call()
            while patch := build_restoring_patch(service, self.agent):
                service = self._call(patch)
        except HTTPError as error:
            if error.code == 403:
                raise PermissionError(f"the agent may not change the Service {self.service}") from error
            if error.code != 404:
                raise

    def _call(self, patch: Object | None = None) -> Object:
        host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"]
        server = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        request = urllib.request.Request(f"https://{server}/api/v1/namespaces/{self.namespace}/services/{self.service}")
        request.add_header("Authorization", f"Bearer {(ACCOUNT / 'token').read_text().strip()}")
        if patch is not None:
            request.full_url += f"?fieldManager={FIELD_MANAGER}"
            request.method, request.data = "PATCH", json.dumps(patch).encode()
            request.add_header("Content-Type", "application/merge-patch+json")
        tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Go's clients accept more certificates
        with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S, context=tls) as response:
            service: Object = json.load(response)
        return service
