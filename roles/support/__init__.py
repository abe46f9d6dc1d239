"""Deploy that collects states and logs for a bug report into one archive, without secrets. It changes no machine.

    pyinfra INVENTORY k8sfromscratch.roles.support.support file=support.tar.gz

    each machine: `COMMANDS` ───────────────────┐
    a master: objects, and all Secrets' values ─┴─► `core.lifecycle.redaction` ─► tar.gz

A part that fails is named in the archive, and the others are still collected. It takes no lock, so it also works while
a deployment hangs.
"""

import base64
import io
import json
import re
import shlex
import tarfile
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import yaml
from pyinfra.api import Host
from pyinfra.context import host, inventory

from k8sfromscratch.core.lifecycle.redaction import (
    list_spellings,
    redact,
    redact_fields,
    redact_objects,
    redact_strings,
)
from k8sfromscratch.provisioning.backup.opening import VERSION, archive, explaining
from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
from k8sfromscratch.provisioning.errors import LabError, SpecError
from k8sfromscratch.provisioning.keys import read_key_set
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.remote import StepFailed, run_on, run_on_all
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.pki.copies import read_masters_keys

LOG_LINES = 5000
COMMAND_S = 20
_UNITS = "$(cd /etc/systemd/system && grep -ls KFS_INPUTS *.service)"
_GET = "import sys, urllib.request as u; print(u.build_opener(u.ProxyHandler({})).open(sys.argv[1]).read().decode())"
COMMANDS = {
    "system.txt": "date -u; uname -a; uptime; free -m; df -h; df -i; cat /etc/os-release /proc/pressure/*",
    "versions.txt": (
        f"{PYTHON} -c 'import k8sfromscratch as k; print(k.__version__)'; head /opt/k8sfromscratch*/*.stamp;"
        " containerd --version; runc --version; systemctl --version"
    ),
    "processes.txt": "ps -eo pid,ppid,user,stat,etime,time,rss,comm",
    "services.txt": (
        f"systemctl --failed; systemctl list-timers; for u in {_UNITS}; do echo; systemctl show $u"
        " --property=Id,ActiveState,SubState,Result,NRestarts,ActiveEnterTimestamp,MemoryCurrent; done"
    ),
    "units.txt": f"systemctl cat {_UNITS}",
    "network.txt": "ip address; ip route; ip -6 route; ip neighbor; bridge fdb; ss -tulpn; cat /etc/cni/net.d/*",
    "firewall.txt": "nft list ruleset; iptables-save",
    "containers.txt": "ctr -n k8s.io containers list; ctr -n k8s.io tasks list; ctr -n k8s.io images list",
    "files.txt": "ls -lR /etc/kubernetes /var/lib/etcd/",
    "certificates.txt": (
        "for f in $(find /etc/kubernetes/pki -name '*.crt'); do echo $f; openssl x509 -in $f -noout -subject -dates; done"
    ),
    "etcd.txt": (
        "[ ! -e /etc/systemd/system/etcd.service ] || for p in health metrics; do"
        f" {PYTHON} -c {shlex.quote(_GET)} http://127.0.0.1:2381/$p 2>&1 | grep -v '^ '; done"
    ),
    "logs/kernel.log": f"journalctl --no-pager --dmesg --lines={LOG_LINES}",
    "logs/kube-system-pods.log": f"tail --verbose --lines={LOG_LINES // 10} /var/log/pods/kube-system_*/*/*.log",
}
"""Name in the archive → shell command. No command prints a key, the environment or the arguments of a user's process,
or the log of a pod outside of kube-system.
"""
_SCRIPT = f"""
part() {{ echo "@@@ $1"; timeout "$limit" sh -c "$2" 2>&1 </dev/null | base64 -w 8000; echo; }}
{chr(10).join(shlex.join(("part", name, command)) for name, command in COMMANDS.items())}
for u in {_UNITS}; do part logs/$u.log "journalctl --no-pager -o short-iso-precise --lines={LOG_LINES} -u $u"; done
echo "@@@ secrets"
sed -n 's/^[ -]*secret: *//p; s/^[^#]*\\(access_key\\|token\\) *= *//Ip' /etc/kubernetes/encryption.yaml \\
    /etc/kubernetes/backup/s3_credentials 2>/dev/null | base64 -w 8000
"""


@role("Support")
def support(file: str, logs: str = "") -> None:
    """Writes the archive `file`, which must not exist. `logs` is a directory with logs of deployments."""
    tasks.run_task("Collect states and logs", partial(_collect, Path(file).expanduser().absolute(), logs))


def _collect(file: Path, logs: str) -> None:
    if file.exists():
        raise StepFailed(f"{file} exists already: choose another name")
    connected = tasks.list_connected()
    problems = [f"{node_of(each).name} was not reached" for each in inventory if each not in connected]
    secrets = [str(password).encode() for each in inventory if (password := each.data.get("_sudo_password"))]
    secrets += _list_keys()
    texts: dict[str, str] = {}
    objects: dict[str, list[Any]] = {}
    for log in Path(logs).glob("*.log") if logs else ():
        texts[f"deployments/{log.name}"] = log.read_text(errors="replace")
    for machine, parts in run_on_all(_read_machine, connected).items():
        secrets += [line.strip("\"'").encode() for line in parts.pop("secrets", "").splitlines()]
        texts |= {f"{node_of(machine).name}/{name}": text for name, text in parts.items()}
    states = run_on_all(_read_cluster, tasks.list_connected("masters"))
    for master, state in states.items():
        problems += [f"{node_of(master).name}: {problem}" for problem in state["problems"]]
        secrets += map(base64.b64decode, state["secrets"] or ())
        objects = state["objects"] | objects
    if all(state["secrets"] is None for state in states.values()):
        problems.append("the values of Secrets are unknown, so only keys and tokens were removed: read the logs first")
    summary = [f"k8sfromscratch {VERSION}", json.dumps(tasks.describe_cluster(), indent=1), *problems]
    spellings = list_spellings(secrets)
    texts["summary.txt"] = "\n".join(summary) + "\n"
    cleaned = {name: redact(text, spellings) for name, text in texts.items()}
    cleaned["cluster.yaml"] = _read_cluster_file(spellings)
    for name, items in redact_objects(objects, spellings).items():
        cleaned[f"objects/{name}.json"] = json.dumps(items, indent=1)
    with explaining(), archive.create_file(file) as output, tarfile.open(fileobj=output, mode="w:gz") as tar:
        for name, text in sorted(cleaned.items()):
            if content := text.encode():
                entry = tarfile.TarInfo(f"{host.data.cluster_name}-support/{name}")
                entry.size, entry.mtime = len(content), int(time.time())
                tar.addfile(entry, io.BytesIO(content))
    for problem in problems:
        notify(redact(problem, spellings))
    notify(f"Wrote {file}. It contains names and addresses: read it before you publish it.")


def _list_keys() -> list[bytes]:
    """A journal puts a time before each line of a key, so its shape is not enough."""
    copies = []
    with suppress(LabError, OSError):
        copies.append(read_key_set(Path(host.data.pki_directory)))
    for master in tasks.list_connected("masters"):
        with suppress(StepFailed):
            copies.append(read_masters_keys(master))
    files = [item for keys in copies if keys for item in keys.files.items()]
    return [text.encode() for name, text in files if name.endswith((".key", ".secret"))]


def _read_cluster_file(spellings: list[str]) -> str:
    """Leaves out the values of Helm charts. An inventory in Python is left out completely."""
    try:
        values = ClusterFile.read(Path(host.data.cluster_file)).values if host.data.get("cluster_file") else None
    except SpecError:
        return ""
    cleaned = redact_strings(redact_fields(values, also=("values",)), spellings)
    return yaml.safe_dump(cleaned, sort_keys=False) if values else ""


def _read_machine(machine: Host) -> dict[str, str]:
    limit_s = round(COMMAND_S * (machine.data.get("patience") or 1))
    result = run_on(machine, f"limit={limit_s} sh -s", stdin=_SCRIPT, timeout_s=COMMAND_S * 30, check=False)
    if not result.succeeded:  # the secrets come last, so an incomplete output cannot be cleaned
        return {"error.txt": f"the machine could not be read: {result.stderr}"}
    parts = re.findall(r"(?m)^@@@ (\S+)$([^@]*)", result.stdout)
    return {name: base64.b64decode(encoded).decode(errors="replace") for name, encoded in parts}


def _read_cluster(master: Host) -> dict[str, Any]:
    program = Path(__file__).with_name("cluster_state.py").read_text()
    result = run_on(master, f"{PYTHON} -", stdin=program, check=False)
    if not result.succeeded:
        return {"objects": {}, "secrets": None, "problems": [f"the cluster's state was not read: {result.stderr}"]}
    return json.loads(result.stdout)
