"""Records the state of this master's scheduled backups for `kfs cluster check`, `kfs status` and the metrics.

    python -m k8sfromscratch.components.backup.status NODE SCHEDULE

systemd runs it after each backup with the variable SERVICE_RESULT, so it also records a killed one. A deployment runs it
after it has changed the schedule. An empty schedule removes the record.
"""

import asyncio
import os
import re
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.client.kubeconfig import KubeconfigError, client_from_kubeconfig
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core.backup_status import ANNOTATION, FILE, BackupStatus, parse_status
from k8sfromscratch.linux.durable_files import replace_file

KUBECONFIG = "/etc/kubernetes/kubelet.kubeconfig"
PUBLISH_S = 20


def update(status: BackupStatus, schedule: str, result: str) -> BackupStatus:
    """`result` is that of systemd, or empty if no backup has run."""
    status = status._replace(schedule=schedule, due_s=_find_next_s(schedule))
    if result == "success":
        return status._replace(succeeded_s=int(time.time()), error="")
    return status._replace(error=_read_error() or f"it has ended with the result {result}") if result else status


def _find_next_s(schedule: str) -> int:
    """systemd adds a line in UTC if the machine has another time zone."""
    found = re.search(r"(?:elapse|\(in UTC\)): \w+ (\S+ \S+) UTC", _run("systemd-analyze", "calendar", schedule))
    return int(datetime.fromisoformat(found[1]).replace(tzinfo=UTC).timestamp()) if found else 0


def _read_error() -> str:
    invocation = f"_SYSTEMD_INVOCATION_ID={os.environ.get('INVOCATION_ID', '')}"
    return _run("journalctl", "--quiet", "--output=cat", "--lines=1", invocation).removeprefix("backup: ")[:300]


def _run(*argv: str) -> str:
    return subprocess.run(argv, capture_output=True, text=True, errors="replace", check=False).stdout.strip()


async def _publish(node: str, text: str | None) -> None:
    client = client_from_kubeconfig(KUBECONFIG, user_agent="kfs-backup")
    try:
        async with asyncio.timeout(PUBLISH_S):
            await client.patch(NODES, node, {"metadata": {"annotations": {ANNOTATION: text}}})
    finally:
        await client.close()


def main(node: str, schedule: str) -> None:
    """Writes the file although the API fails, and the annotation although the disk is full."""
    file = Path(FILE)
    before = parse_status(file.read_text() if file.exists() else "") or BackupStatus()
    text = update(before, schedule, os.environ.get("SERVICE_RESULT", "")).format() if schedule else None
    try:
        asyncio.run(_publish(node, text))
    except (ApiError, TransportError, KubeconfigError, OSError) as error:
        print(f"backup: the node {node} does not show the result: {error!r}", file=sys.stderr)
    try:
        file.parent.mkdir(exist_ok=True)
        replace_file(file, (text or "").encode())
    except OSError as error:
        sys.exit(f"backup: {file}: {error.strerror}")


if __name__ == "__main__":
    main(*sys.argv[1:])
