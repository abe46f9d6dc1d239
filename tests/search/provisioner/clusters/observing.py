"""Observes a lab without the provisioner's code, and describes the difference of two observations as a plan would."""

import json
from collections.abc import Iterator
from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Cluster

Observation = dict[tuple[str, str, str], str]
"""(machine, kind, subject) → a value that changes if the subject is written again or restarted."""
Triple = tuple[str, str, str]
"""Machine, action and subject of a change."""
UNITS = "/etc/systemd/system/"
KINDS = (
    "nodes,deployments,daemonsets,services,configmaps,serviceaccounts,storageclasses,clusterroles,clusterrolebindings"
)
_SCRIPT = rf"""
find /etc /usr/local -xdev -type f ! -path '/etc/cni/*' ! -path '{UNITS}*' -printf 'file %p %m-%u-%g-%i-%T@\n'
# A restart writes the unit again, also with the same content.
for file in $(find {UNITS} -type f); do echo file $file $(stat --format %a-%U-%G $file)-$(sha256sum <$file | head -c 64); done
for unit in $(grep -ls KFS_INPUTS {UNITS}*.service | xargs -n 1 basename); do
    [ ! -e {UNITS}${{unit%.*}}.timer ] || continue
    process=$(systemctl show --value --property=MainPID $unit)
    echo unit $unit $process-$(systemctl is-enabled $unit)
done
sysctl net.ipv4.ip_forward net.bridge | sed 's/^/sysctl /; s/ = / /'
systemctl -q is-active containerd && ctr --namespace k8s.io images list >/run/observed-images
cat /run/observed-images | awk 'NR > 1 && $1 !~ /^sha256/ {{ print "installed", $1, $3 }}'
stat --format 'installed %n %i-%Y' /opt/k8sfromscratch.layers/*/stamp | sed 's|/stamp||'
stat --format 'installed k8sfromscratch %i-%Y' /opt/k8sfromscratch/project.stamp
"""


def observe(cluster: Cluster) -> Observation:
    found: Observation = {}
    for machine in sorted(path.name for path in (cluster.directory / "machines").iterdir() if path.is_dir()):
        found[machine, "machine", "machine"] = "exists"
        for kind, subject, value in map(str.split, cluster.ssh(machine, _SCRIPT).splitlines()):
            found[machine, kind, subject] = value
    for known in json.loads((cluster.directory / "pki.machines.json").read_text()):
        found[known["name"], "known", "machine"] = "listed"
    keys = (path for path in (cluster.directory / "pki").rglob("*") if path.suffix in (".crt", ".key", ".secret"))
    for path in filter(Path.exists, (*keys, cluster.kubeconfig)):
        if "retired" not in path.parts:  # the plan names an archived key by its old path
            found["this host", "file", str(path)] = str(path.stat().st_mtime_ns)
    for item in _list_objects(cluster):
        metadata = item["metadata"]
        value = metadata.get("annotations", {}).get("k8sfromscratch.io/manifest-hash")
        if item["kind"] == "Node" and metadata["name"] == "master-1":
            # The node controller sets these taints at its own times, for example while the runtime is stopped.
            taints = [
                each for each in item["spec"].get("taints", ()) if not each["key"].startswith("node.kubernetes.io/")
            ]
            value = json.dumps([metadata["labels"], taints], sort_keys=True)
        if value:
            found["cluster", "object", f"{item['kind']}/{metadata['name']}"] = metadata["uid"] + value
    return found


def _list_objects(cluster: Cluster) -> list[dict]:
    """Uses the master's kubeconfig, because a test deletes that of this host."""
    copy = cluster.file.with_name("observer.kubeconfig")
    copy.write_text(cluster.ssh("master-1", "cat /etc/kubernetes/admin.conf"))
    return cluster.get(KINDS, "--all-namespaces", f"--kubeconfig={copy}")["items"]


def list_changes(before: Observation, after: Observation) -> Iterator[Triple]:
    """A machine that appears or disappears is one change, and so is a removed unit with its file."""
    for key in before.keys() | after.keys():
        (machine, kind, subject), old, new = key, before.get(key), after.get(key)
        whole, unit = (machine, "machine", "machine"), (machine, "unit", subject.removeprefix(UNITS))
        is_implied = (subject != "machine" and before.get(whole) != after.get(whole)) or (
            kind == "file" and unit in before and unit not in after
        )
        if old != new and not is_implied:
            yield machine, _select_action(kind, old, new), subject


def _select_action(kind: str, old: str | None, new: str | None) -> str:
    if new is None:
        return "forget" if kind == "known" else "delete"
    if kind == "unit":
        old_process, new_process = ((value or "0").partition("-")[0] for value in (old, new))
        return "start" if old_process == "0" else "enable" if old_process == new_process else "restart"
    return {"sysctl": "set", "installed": "install"}.get(kind, "create" if old is None else "update")
