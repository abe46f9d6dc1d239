"""A master's client of the machines' agents. All functions raise BackupError."""

import base64
import http.client
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, TypeVar

from pydantic import BaseModel, Field, RootModel, ValidationError

from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.components.backup.agent.copy_job import Order, Result
from k8sfromscratch.components.backup.agent.repositories import FILE_BYTES_MAX
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.backup.restic import Login
from k8sfromscratch.core.lifecycle.volume_copies import ADMINISTRATOR, issue_ticket

SILENCE_S = 30
"""An agent that works sends a line break more often."""
ANSWER_BYTES_MAX = 16 * 2**20
TICKET_S = 6 * 3600
"""Longer than a job, and than any difference between working clocks."""
THREADS = 32
Answer = TypeVar("Answer", bound=BaseModel)


class Status(BaseModel):
    room_bytes: int
    files: dict[str, int]
    repositories: list[str]


class _Part(BaseModel):
    name: str = Field(pattern="^[0-9a-f]{64}$")
    size: int


_Parts = RootModel[list[_Part]]


@dataclass(frozen=True)
class Agent:
    name: str
    address: str
    port: int
    ca_file: str
    key: str = field(repr=False)

    def read_status(self) -> Status:
        return self._parse(Status, self._request("GET", "/status"))

    def copy(self, order: Order) -> Result:
        return self._parse(Result, self._request("POST", "/copy", order.model_dump_json().encode()))

    def put_file(self, name: str, file: Path) -> None:
        with file.open("rb") as stream:
            self._request("PUT", f"/files/{name}", stream, {"Content-Length": str(file.stat().st_size)})

    def delete_file(self, name: str) -> None:
        self._request("DELETE", f"/files/{name}")

    def has_repository(self, repository: str) -> bool:
        return self._request("HEAD", f"/{repository}/config") is not None

    def has_files(self, repository: str, kind: str) -> bool:
        return self._request("GET", f"/{repository}/{kind}/") != b"[]"

    def list_parts(self, repository: str, kind: str) -> dict[str, int]:
        """Returns the size in bytes of each file in a folder of the repository."""
        parts = self._parse(_Parts, self._request("GET", f"/{repository}/{kind}/"))
        return {part.name: part.size for part in parts.root}

    def read_part(self, repository: str, path: str) -> bytes:
        if (content := self._request("GET", f"/{repository}/{path}", bytes_max=FILE_BYTES_MAX)) is None:
            raise BackupError(f"{self.name} has lost the file {repository}/{path}")
        return content

    def write_part(self, repository: str, path: str, content: bytes) -> None:
        if self._request("POST", f"/{repository}/{path}", content) is None:
            raise BackupError(f"{self.name} has not stored the file {repository}/{path}")

    def delete_repository(self, repository: str) -> None:
        self._request("DELETE", f"/{repository}/")

    def build_login(self, repository: str, password: str, *, is_for_node: bool) -> Login:
        """A node may only add to the repository."""
        ticket = issue_ticket(self.key, "append", repository, time.time() + TICKET_S)
        url = f"https://{self.address}:{self.port}/{repository}/"
        return Login(url, *(ticket if is_for_node else (ADMINISTRATOR, self.key)), password)

    def _request(
        self,
        method: str,
        path: str,
        body: bytes | IO[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        bytes_max: int = ANSWER_BYTES_MAX,
    ) -> bytes | None:
        """Returns None for 404."""
        login = base64.b64encode(f"{ADMINISTRATOR}:{self.key}".encode()).decode()
        tls = create_default_context(cadata=Path(self.ca_file).read_text())
        connection = http.client.HTTPSConnection(self.address, self.port, timeout=SILENCE_S, context=tls)
        try:
            connection.request(method, path, body, {"Authorization": f"Basic {login}", **(headers or {})})
            response = connection.getresponse()
            content = response.read(bytes_max)
        except (OSError, http.client.HTTPException) as error:
            raise BackupError(f"{self.name} does not respond on port {self.port} ({error})") from error
        finally:
            connection.close()
        if response.status not in (200, 404):
            raise BackupError(f"{self.name}: {content.decode(errors='replace')[:300] or response.reason}")
        return content if response.status == 200 else None

    def _parse(self, model: type[Answer], content: bytes | None) -> Answer:
        try:
            return model.model_validate_json(content or b"")
        except ValidationError:
            raise BackupError(f"the agent of {self.name} has ended before its answer") from None


def survey(agents: Iterable[Agent]) -> tuple[dict[str, Status], dict[str, str]]:
    """Returns the status of each machine that responds, and the errors of the others."""
    with ThreadPoolExecutor(THREADS) as pool:
        asked = {agent.name: pool.submit(agent.read_status) for agent in agents}
    errors = {
        name: str(error) for name, answer in asked.items() if isinstance(error := answer.exception(), BackupError)
    }
    return {name: answer.result() for name, answer in asked.items() if name not in errors}, errors
