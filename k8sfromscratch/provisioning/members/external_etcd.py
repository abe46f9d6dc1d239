"""Lets the apiservers use the user's own etcd cluster, which the setting `external_etcd` names.

    compare the store with the previous one ─► stop our members, and keep their data aside

`provisioning.members.decisions.external_etcd` decides whether the apiservers may use the store. A master reads it, because the control
host may not reach it. If a master already has our Python, this happens before any change, and also in a dry run.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.machine_tool.layout import ETCD_DATA
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure, once
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.members.decisions.external_etcd import Content, check_store
from k8sfromscratch.provisioning.model.fingerprints import has_common_authority
from k8sfromscratch.provisioning.model.sections.storage import ExternalEtcd
from k8sfromscratch.provisioning.plan import Change


def _get_setting(deployment: Deployment) -> ExternalEtcd:
    if deployment.settings.external_etcd is None:
        raise StepFailed(
            "the first master lacks the setting `external_etcd`: set it for all masters", code=Code.INVALID_SETTING
        )
    return deployment.settings.external_etcd


def _has_member(master: Machine) -> bool:
    return "etcd" in master.installation.units or master.installation.has_etcd_data


def _is_changed(master: Machine) -> bool:
    present = master.installation.etcd_servers
    return bool(present) and present != set(_get_setting(master.deployment).endpoints)


@once
def _check_early(deployment: Deployment) -> bool:
    """Returns False if no master can read the store yet."""
    readers = [master for master in deployment.active_masters if master.installation.has_python]
    if readers:
        _check(deployment, readers[0])
    return bool(readers)


def _check(deployment: Deployment, reader: Master) -> None:
    """Raises StepFailed if the apiservers must not use the store."""
    setting = _get_setting(deployment)
    masters = deployment.active_masters
    title = f"external_etcd ({', '.join(setting.endpoints)}) cannot be used"
    files = {"ca": setting.ca_file, "certificate": setting.cert_file, "key": setting.key_file}
    access = {name: sops.read_text(file) for name, file in files.items() if file}
    try:
        wanted = _read_content(reader, {"endpoints": setting.endpoints, **access})
    except StepFailed as error:
        raise StepFailed(f"{title}: {error}", code=Code.EXTERNAL_ETCD_UNUSABLE) from error
    changed = [*filter(_is_changed, masters)]
    try:
        previous = _read_content(changed[0]) if changed else None
    except StepFailed:
        previous = None
    is_same = previous is not None and previous.cluster_id == wanted.cluster_id
    has_members = any(map(_has_member, masters))
    absent = sorted(master.name for master in deployment.masters if not master.is_active)
    if is_same and has_members:
        raise StepFailed(
            f"{title}: these are the masters' own members: remove the setting", code=Code.EXTERNAL_ETCD_UNUSABLE
        )
    if changed and absent and not is_same:
        raise StepFailed(
            f"{title}: a move needs all masters, but {', '.join(absent)} is not reached", code=Code.MACHINES_MISSING
        )
    has_run = has_members or any(machine.installation.has_pods for machine in deployment.active)
    problem = check_store(
        wanted,
        previous,
        is_changed=bool(changed),
        has_run=has_run or deployment.data.admin_kubeconfig.exists(),
        is_serving=any(master.installation.is_serving for master in changed),
    )
    if problem:
        raise StepFailed(f"{title}: {problem}")


def _read_content(master: Master, access: Mapping[str, Any] | None = None) -> Content:
    """Without `access`, reads the store of the master's apiserver."""
    found = master.remote.read_store_content(access)
    is_foreign = bool(found["authority"]) and not has_common_authority(
        found["authority"], master.pki.authority().content
    )
    return Content(found["cluster_id"], found["objects"], found["digest"], is_foreign)


def _plan(master: Machine) -> Iterator[Change]:
    if _has_member(master):
        yield Change(master.name, "delete", "etcd.service", f"its data stay in {ETCD_DATA}/before-TIME")


def _run(deployment: Deployment) -> None:
    """A stopped apiserver loses its unit with the earlier endpoints, so that no later run compares the stores again."""
    if not _check_early(deployment):
        _check(deployment, deployment.active_masters[0])
    for master in deployment.active_masters:
        is_serving = master.installation.is_serving
        if _has_member(master) or (_is_changed(master) and not is_serving):
            deployment.note_change()
            master.remote.remove_services(["etcd", *([] if is_serving else ["kube-apiserver"])])
            master.remote.set_data_aside(f"before-{format_time(deployment.clock.now())}")


use_external_etcd = Procedure(
    "External etcd | No member of our etcd",
    _run,
    _plan,
    lambda master: master.deployment.is_before_restore or _check_early(master.deployment),
)
"""It takes the place of the role `etcd` on the masters."""
