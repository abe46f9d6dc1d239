"""Role of the masters in place of `etcd`, if the setting `external_etcd` names the user's own etcd cluster.

    compare the store with the previous one ─► stop our members, and keep their data aside

`core.lifecycle.external_etcd` decides whether the apiservers may use the store. A master reads it, because the control
host may not reach it. If a master already has our Python, this happens before any change, and also in a dry run.
"""

import json
import re
import threading
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

from pyinfra.api import DeployError, Host, operation
from pyinfra.context import host, state

from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.lifecycle.external_etcd import Content, check_store
from k8sfromscratch.provisioning.backup.authorities import has_common_authority
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import get_setting, masters, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.remote import StepFailed, once, run_on, run_on_all
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import UNIT_DIRECTORY
from k8sfromscratch.roles.lib.tasks import DATA, EXTERNAL_ETCD
from k8sfromscratch.roles.pki import authority

OWNER = "kube-apiserver"
FILES = {
    "ca_file": ("etcd_cafile", "ca.crt"),
    "cert_file": ("etcd_certfile", "client.crt"),
    "key_file": ("etcd_keyfile", "client.key"),
}
"""Field of the setting → the apiserver's flag, and the name on the masters."""
_SCRIPT = f"""
cd {UNIT_DIRECTORY}
grep -hs -e --etcd-servers= kube-apiserver.service
systemctl --quiet is-active kube-apiserver || systemctl --quiet is-enabled kube-apiserver 2>/dev/null && echo serving
grep -qs KFS_INPUTS etcd.service || [ -e {DATA}/db ] || [ -e {DATA}/wal ] && echo member
[ -n "$(ls -A /var/lib/kubelet/pods 2>/dev/null)" ] && echo pods
[ -s /opt/k8sfromscratch/project.stamp ] && [ -x {PYTHON} ] && echo python
true
"""
_LOCK = threading.Lock()


@dataclass(frozen=True)
class _Machine:
    endpoints: frozenset[str]
    """Those of its apiserver."""
    traits: frozenset[str]
    """The words that `_SCRIPT` prints."""


@role("External etcd", data_defaults=select_defaults("external_etcd", "admin_kubeconfig"))
def external_etcd() -> None:
    """Lets the apiservers use the user's etcd cluster. Call it on the masters, after `pki` and in place of `etcd`."""
    with _LOCK:
        problem = _check_early()
    if problem:
        raise DeployError(problem)
    if problem is None:
        once(name="The store fits the cluster", function=_check, is_needed=lambda: state.is_executing)
    retired_store(name="No member of our etcd")


def list_files() -> list[File]:
    """Returns the certificates, which the role `control_plane` writes."""
    setting = get_setting("external_etcd")
    return [File(f"{EXTERNAL_ETCD}/README", "The apiserver uses an external etcd.\n")] + [
        File(f"{EXTERNAL_ETCD}/{name}", Path(setting[field]).read_text(), owner=OWNER, group=OWNER)
        for field, (_, name) in FILES.items()
        if setting.get(field)
    ]


def build_apiserver_flags() -> dict[str, Any]:
    setting = get_setting("external_etcd")
    paths = {flag: f"{EXTERNAL_ETCD}/{name}" for field, (flag, name) in FILES.items() if setting.get(field)}
    return {"etcd_servers": setting["endpoints"], **paths}


@operation()
def retired_store() -> Generator[str, None, None]:
    """A stopped apiserver loses its unit with the earlier endpoints, so that no later run compares the stores again. No
    rollback may bring the earlier units back.
    """
    found = _read_machine(host)
    if "member" in found.traits:
        announce("delete", "etcd.service", f"its data stay in {DATA}/before-TIME")
    if "member" in found.traits or (_is_changed(found) and "serving" not in found.traits):
        units = ["etcd", *([] if "serving" in found.traits else ["kube-apiserver"])]
        yield f"{tasks.build_removal(units)}; {tasks.build_data_move(f'before-{format_time(datetime.now(UTC))}')}"


def _read_machine(machine: Host) -> _Machine:
    text = run_on(machine, _SCRIPT).stdout
    return _Machine(frozenset(re.findall(r"https?://[^\s,\"]+", text)), frozenset(text.split()))


def _is_changed(found: _Machine) -> bool:
    return bool(found.endpoints) and found.endpoints != set(get_setting("external_etcd")["endpoints"])


@cache
def _check_early() -> str | None:
    """Returns the problem, "" if there is no problem, and None if no master can read the store yet."""
    try:
        return "" if _check() else None
    except StepFailed as error:
        return str(error)


def _check() -> bool:
    """Returns False if no master has our Python. Raises StepFailed if the apiservers must not use the store."""
    setting = get_setting("external_etcd")
    found: dict[Host, _Machine] = run_on_all(_read_machine, tasks.list_connected())
    connected = tasks.list_connected("masters")
    reader = next((each for each in connected if "python" in found[each].traits), None)
    if reader is None:
        return False
    title = f"external_etcd ({', '.join(setting['endpoints'])}) cannot be used"
    try:
        wanted = _read_content(reader, _describe_access(setting))
    except StepFailed as error:
        raise StepFailed(f"{title}: {error}") from error
    changed = [each for each in connected if _is_changed(found[each])]
    try:
        previous = _read_content(changed[0]) if changed else None
    except StepFailed:
        previous = None
    is_same = previous is not None and previous.cluster_id == wanted.cluster_id
    has_members = any("member" in found[each].traits for each in connected)
    absent = {node.name for node in masters()} - {node_of(each).name for each in connected}
    if is_same and has_members:
        raise StepFailed(f"{title}: these are the masters' own members: remove the setting")
    if changed and absent and not is_same:
        raise StepFailed(f"{title}: a move needs all masters, but {', '.join(sorted(absent))} is not reached")
    has_run = has_members or any("pods" in each.traits for each in found.values())
    if problem := check_store(
        wanted,
        previous,
        is_changed=bool(changed),
        has_run=has_run or Path(host.data.admin_kubeconfig).exists(),
        is_serving=any("serving" in found[each].traits for each in changed),
    ):
        raise StepFailed(f"{title}: {problem}")
    return True


def _describe_access(setting: Mapping[str, Any]) -> str:
    fields = {"ca": "ca_file", "certificate": "cert_file", "key": "key_file"}
    texts = {name: Path(setting[field]).read_text() for name, field in fields.items() if setting.get(field)}
    return json.dumps({"endpoints": setting["endpoints"], **texts})


def _read_content(master: Host, access: str = "") -> Content:
    """Without `access`, reads the store of the master's apiserver."""
    found = tasks.run_etcd_tool(master, "content", *(["-"] if access else []), stdin=access)
    is_foreign = bool(found["authority"]) and not has_common_authority(found["authority"], authority().content)
    return Content(found["cluster_id"], found["objects"], found["digest"], is_foreign)
