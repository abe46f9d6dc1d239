"""Collects states and logs for a bug report into one archive, without secrets. It changes no machine.

    each machine: templates/scripts/diagnostics.sh ─┐
    a master: objects, and all Secrets' values ─────┴─► `decisions.redaction` ─► tar.gz

A part that fails is named in the archive, and the others are still collected. It takes no lock, so it also works while
a deployment hangs.

`summary.txt` lists the parts that could not be read. The archive contains:

- this computer: the cluster file, and the logs of the last deployments
- each machine: versions, memory and disks, units and their states, addresses, routes, firewall rules, containers, the
  dates of certificates, etcd's health
- each machine: the last 5,000 lines of the kernel and of each component, and the last 500 of each container in
  `kube-system`
- the API: nodes, pods, workloads, Services, volumes, leases and events

It has no logs of pods outside `kube-system`.
"""

import base64
import io
import json
import tarfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch import __version__
from k8sfromscratch.common.spellings import list_spellings
from k8sfromscratch.components.backup import archive
from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.backups.opening import converting_errors
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError, StepFailed
from k8sfromscratch.provisioning.manifests.objects import learn_secrets
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.support.decisions.redaction import (
    redact,
    redact_fields,
    redact_objects,
    redact_strings,
)


def collect_support(file: Path, logs: Path | None, passwords: Sequence[str]) -> Procedure:
    """`logs` is a directory with logs of deployments. `passwords` are those of the inventory."""
    return Procedure(
        "Support | Collect states and logs", lambda deployment: _collect(deployment, file, logs, passwords)
    )


def _collect(deployment: Deployment, file: Path, logs: Path | None, passwords: Sequence[str]) -> None:
    if file.exists():
        raise StepFailed(f"{file} exists already: choose another name", code=Code.OUTPUT_PATH_UNUSABLE)
    problems = [f"{machine.name} was not reached" for machine in deployment.machines if not machine.is_active]
    problems += learn_secrets(deployment.settings.manifests)
    secrets = [*(password.encode() for password in passwords), *_list_keys(deployment), *decrypted.list_secrets()]
    texts = {f"deployments/{log.name}": log.read_text(errors="replace") for log in (logs.glob("*.log") if logs else ())}
    objects: dict[str, list[Any]] = {}
    for machine, parts in run_on_all(_read_machine, deployment.active).items():
        secrets += [line.strip("\"'").encode() for line in parts.pop("secrets", "").splitlines()]
        texts |= {f"{machine.name}/{name}": text for name, text in parts.items()}
    states = run_on_all(_read_cluster, deployment.active_masters)
    for master, state in states.items():
        problems += [f"{master.name}: {problem}" for problem in state["problems"]]
        secrets += map(base64.b64decode, state["secrets"] or ())
        objects = state["objects"] | objects
    if all(state["secrets"] is None for state in states.values()):
        problems.append("the values of Secrets are unknown, so only keys and tokens were removed: read the logs first")
    summary = [f"k8sfromscratch {__version__}", json.dumps(deployment.describe(), indent=1), *problems]
    spellings = list_spellings(secrets)
    texts["summary.txt"] = "\n".join(summary) + "\n"
    cleaned = {name: redact(text, spellings) for name, text in texts.items()}
    cleaned["cluster.yaml"] = _read_cluster_file(deployment.data.cluster_file, spellings)
    for name, items in redact_objects(objects, spellings).items():
        cleaned[f"objects/{name}.json"] = json.dumps(items, indent=1)
    _write_archive(deployment, file, cleaned)
    for problem in problems:
        deployment.report.notify(redact(problem, spellings))
    deployment.report.notify(f"Wrote {file}. It contains names and addresses: read it before you publish it.")


def _write_archive(deployment: Deployment, file: Path, texts: Mapping[str, str]) -> None:
    with converting_errors(), archive.create_file(file) as output, tarfile.open(fileobj=output, mode="w:gz") as tar:
        for name, text in sorted(texts.items()):
            if content := text.encode():
                entry = tarfile.TarInfo(f"{deployment.data.cluster_name}-support/{name}")
                entry.size = len(content)
                entry.mtime = int(deployment.clock.now().timestamp())
                tar.addfile(entry, io.BytesIO(content))


def _list_keys(deployment: Deployment) -> list[bytes]:
    """A journal puts a time before each line of a key, so its shape is not enough."""
    copies = []
    for read in (deployment.key_store.read, *(master.remote.read_keys for master in deployment.active_masters)):
        with suppress(StepFailed):
            copies.append(read())
    files = [item for keys in copies if keys for item in keys.files.items()]
    return [text.encode() for name, text in files if name.endswith((".key", ".secret"))]


def _read_cluster_file(file: Path | None, spellings: list[str]) -> str:
    """Leaves out the values of Helm charts, and the URLs for alerts. An inventory in Python is left out completely."""
    try:
        values = ClusterFile.read(file).build_public_values() if file else None
    except SpecError:
        return ""
    cleaned = redact_strings(redact_fields(values, also=("values", "webhook", "heartbeat")), spellings)
    return yaml.safe_dump(cleaned, sort_keys=False) if values else ""


def _read_machine(machine: Machine) -> dict[str, str]:
    try:
        return machine.remote.read_diagnostics()
    except StepFailed as error:  # the secrets come last, so an incomplete output cannot be cleaned
        return {"error.txt": str(error)}


def _read_cluster(master: Master) -> dict[str, Any]:
    try:
        return master.remote.read_cluster_state()
    except StepFailed as error:
        return {"objects": {}, "secrets": None, "problems": [f"the cluster's state was not read: {error}"]}
