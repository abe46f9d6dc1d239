"""Each type of volume in real containers: modes, owners and contents, for whole volumes and for one path in them.

Upstream's kubelet 1.34.3 passes this test too.
"""

import uuid
from typing import Any

from tests.support.provisioner.lab.fixtures import Lab, Namespace
from tests.support.provisioner.lab.workloads import IMAGE

SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"key": "value"}}
PASSWORD = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}, "stringData": {"key": "hidden"}}
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}
VOLUMES = {
    "config": {"configMap": {"name": "settings", "defaultMode": 0o400}},
    "secret": {"secret": {"secretName": "password"}},
    "projected": {
        "projected": {"sources": [{"configMap": {"name": "settings"}}, {"serviceAccountToken": {"path": "token"}}]}
    },
    "downward": {"downwardAPI": {"items": [{"path": "key", "fieldRef": {"fieldPath": "metadata.name"}}]}},
    "empty": {"emptyDir": {}},
    "memory": {"emptyDir": {"medium": "Memory"}},
    "host": {"hostPath": {"path": f"/run/volume-types-{uuid.uuid4()}", "type": "DirectoryOrCreate"}},
    "claim": {"persistentVolumeClaim": {"claimName": "data"}},
}
WRITABLE = ("claim", "empty", "memory")
STAT = "stat -L -c '%n %a %u %g'"

WHOLE = """\
claim 2777 0 2000
empty 2777 0 2000
host 755 0 0
memory 3777 0 2000
claim/file 644 1000 2000
config/key 440 0 2000
downward/key 644 0 2000
empty/file 644 1000 2000
memory/file 644 1000 2000
projected/key 644 0 2000
projected/token 640 1000 2000
secret/key 644 0 2000
value
types
value
hidden
"""
PARTS = """\
claim 2777 0 2000
config 440 0 2000
downward 644 0 2000
empty 2777 0 2000
host 755 0 0
memory 3777 0 2000
projected 644 0 2000
secret 644 0 2000
claim/file 644 1000 2000
empty/file 644 1000 2000
memory/file 644 1000 2000
value
types
value
hidden
"""


def build_container(name: str, command: str, *, has_sub_paths: bool) -> dict[str, Any]:
    mounts: list[dict[str, Any]] = [{"name": volume, "mountPath": f"/v/{volume}"} for volume in VOLUMES]
    if has_sub_paths:
        for mount in mounts:
            mount["subPath"] = "part" if mount["name"] in (*WRITABLE, "host") else "key"
    write = f"for name in {' '.join(WRITABLE)}; do echo data >$name/file; done"
    return {
        "name": name,
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", f"cd /v; {write}; {command}"],
        "volumeMounts": mounts,
    }


def test_modes_owners_and_contents(lab: Lab, namespace: Namespace) -> None:
    """The containers run as user 1000. The group 2000 owns the volumes, but not the node's own directory."""
    read = "for name in config downward projected secret; do cat $name{}; echo; done"
    whole = f"{STAT} claim empty host memory; {STAT} */*; {read.format('/key')}"
    parts = f"{STAT} *; {STAT} */file; {read.format('')}"
    spec = {
        "restartPolicy": "Never",
        "securityContext": {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000},
        "initContainers": [build_container("whole", whole, has_sub_paths=False)],
        "containers": [build_container("parts", parts, has_sub_paths=True)],
        "volumes": [{"name": name, **source} for name, source in VOLUMES.items()],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "types"}, "spec": spec}
    namespace.apply(SETTINGS, PASSWORD, CLAIM, pod)
    succeeded = "--for=jsonpath={.status.phase}=Succeeded"
    namespace.kubectl("wait", "pod/types", succeeded, "--timeout=60s", timeout_s=70)
    assert namespace.kubectl("logs", "types", "--container=whole") == WHOLE
    assert namespace.kubectl("logs", "types", "--container=parts") == PARTS
