"""Draws a valid pod from a seed: volumes, paths, variables, names, resources and security settings."""

from base64 import b64encode
from dataclasses import dataclass
from random import Random
from typing import Any

from k8sfromscratch.api.objects import Object
from tests.runners.pod_scenarios.generated.handlers import Handler, draw_handler
from tests.support.programs.kubelet_files import NODE

FILES = "/run/generated"
"""Has a directory for each pod. `isolation` makes /run private."""
PROBES = ("startup", "readiness", "liveness")
DATA = {"key": "value", "app.conf": "a\nb\n", "1st-key": "$(PLAIN)", ".hidden": "", "PLAIN": "grüße"}
CONFIG_MAP = {"data": DATA, "binaryData": {"binary": "AAH/"}}
SECRET = {"data": {key: b64encode(f"secret {value}".encode()).decode() for key, value in DATA.items()}}
SERVICE = {"spec": {"ports": [{"name": "web-ui", "port": 80}, {"name": "dns", "port": 53, "protocol": "UDP"}]}}
_TEXTS = (
    *("", "a=b", "$(PLAIN)", "$$(PLAIN)", "$$$(PLAIN)", "$(UNKNOWN)", "$(PLAIN", "$()", "$", "a\nb", "$(key)$(FIELD)"),
    *("$(echo $(PLAIN))", "$((1 + $$))", "$(a $$", "${PLAIN}", "$(DATA_SERVICE_PORT)", "$(HOSTNAME):$(PATH)", "$(A(B)"),
)
_FIELDS = ("metadata.name", "metadata.namespace", "metadata.labels['app']", "metadata.annotations['a.example/Text']")
_MODES = (0o400, 0o440, 0o555, 0o600, 0o755, 0o777, 0)
_LOOK = """
exec >/out/seen.part 2>&1
printf 'argument %s\\n' "$@"
echo "directory $PWD"
sort -z /proc/$$/environ | tr '\\n\\0' '|\\n'
grep -E '^(Umask|Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp:)' /proc/$$/status
cd /sys/fs/cgroup
grep '' /etc/hosts /etc/resolv.conf /proc/sys/kernel/hostname /proc/$$/oom_score_adj cpu/cpu.shares \\
    cpu/cpu.cfs_quota_us memory/memory.limit_in_bytes /proc/sys/net/ipv4/ip_local_port_range
awk '{match($0, /size=[0-9a-z]+/); size = substr($0, RSTART, RLENGTH); sub(/:.*/, "", $7)
      print "mount", $5, $6, $7, $(NF-2), size}' /proc/$$/mountinfo
find /v /etc/hosts /dev/termination-log -exec stat -c 'file %N %A %u:%g' {} +
find /v -type f ! -name token -exec grep -H '' {} +
for path in /dev/termination-log /tmp/message; do [ -f $path ] && seq $LINES_LEFT >$path; done
trap 'exit 3' TERM
mv /out/seen.part /out/seen
sleep 1000 & wait
""".replace("$", "$$")


@dataclass(frozen=True, slots=True)
class Case:
    pod: Object
    handlers: dict[str, Handler]


def draw_case(seed: int) -> Case:
    random, name = Random(seed), f"pod-{seed}"
    names = (*PROBES, *random.sample(("poststart", "prestop"), random.choice((0, 1, 2))))
    handlers = {key: draw_handler(random, key, 20000 + seed % 2000 * 5 + number) for number, key in enumerate(names)}
    volumes = [{"name": f"v{number}", **_draw_volume(random, name)} for number in range(random.randint(1, 4))]
    container = _draw_container(random, handlers)
    container["volumeMounts"] = [{"name": "out", "mountPath": "/out"}, *(_draw_mount(random, v) for v in volumes)]
    if random.random() < 0.03:
        volumes.append({"name": "unused", "secret": {"secretName": "absent"}})
    spec = {
        "nodeName": NODE,
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "containers": [container],
        "volumes": [*volumes, {"name": "out", "hostPath": {"path": f"{FILES}/{name}"}}],
        **_draw_pod_settings(random),
    }
    spec |= _draw_fields(
        random, 0.06, resources=({"requests": {"cpu": "20m"}, "limits": {"cpu": "2", "memory": "1Gi"}},)
    )
    text = random.choice(("plain", 'a "b"\n\\c\t', "grüße\u00a0\u200b", "\x1b[0m\x07\x7f"))
    metadata = {"name": name, "namespace": "default", "labels": {"app": "a", "app.example/b": ""}}
    return Case({"metadata": {**metadata, "annotations": {"a.example/Text": text}}, "spec": spec}, handlers)


def _draw_fields(random: Random, chance: float, **choices: tuple[Any, ...]) -> Object:
    """Returns each field with this chance, and with one of its values."""
    return {key: random.choice(values) for key, values in choices.items() if random.random() < chance}


def _draw_pod_settings(random: Random) -> Object:
    options = [{"name": "ndots", "value": "2"}, {"name": "edns0"}, {"name": "rotate", "value": ""}]
    settings = _draw_fields(
        random,
        0.25,
        hostname=("db-0",),
        subdomain=("peers",),
        setHostnameAsFQDN=(True,),
        hostNetwork=(True,),
        hostIPC=(True, False),
        shareProcessNamespace=(True, False),
        enableServiceLinks=(False,),
        dnsPolicy=("Default", "ClusterFirstWithHostNet", "None"),
        dnsConfig=({"options": options}, {"searches": ["a.example.", "cluster.local"], "nameservers": ["10.96.0.10"]}),
        hostAliases=([{"ip": "192.0.2.7", "hostnames": ["a", "b.example"]}], [{"ip": "::1"}]),
    )
    if settings.get("dnsPolicy") == "None":
        settings["dnsConfig"] = {"nameservers": ["192.0.2.9"], **settings.get("dnsConfig", {})}
    ports = [] if "hostNetwork" in settings else [{"name": "net.ipv4.ip_local_port_range", "value": "2000 60000"}]
    security = _draw_fields(
        random,
        0.35,
        runAsUser=(0, 1001, 65534),
        runAsGroup=(0, 1001),
        fsGroup=(0, 1001, 2000),
        fsGroupChangePolicy=("Always", "OnRootMismatch"),
        supplementalGroups=([], [5, 1001]),
        seccompProfile=({"type": "RuntimeDefault"}, {"type": "Unconfined"}),
        sysctls=(ports,),
    )
    if "runAsGroup" in security:  # with upstream's kubelet, containerd 1.6 rejects a sandbox that has only a group
        security.setdefault("runAsUser", 1001)
    return {**settings, "securityContext": security}


def _draw_container(random: Random, handlers: dict[str, Handler]) -> Object:
    security = _draw_fields(
        random,
        0.3,
        runAsUser=(0, 1000),
        runAsGroup=(0, 3000),
        readOnlyRootFilesystem=(True,),
        allowPrivilegeEscalation=(False, True),
        seLinuxOptions=({},),
        seccompProfile=({"type": "RuntimeDefault"}, {"type": "Unconfined"}),
        capabilities=({"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}, {"drop": ["all"]}, {"add": ["ipc_lock"]}),
    )
    if security.get("allowPrivilegeEscalation"):
        security |= _draw_fields(random, 0.5, privileged=(True,))
    timing = {"periodSeconds": 3, "timeoutSeconds": 60, "failureThreshold": 1000}
    sources = ({"configMapRef": {"name": "data"}}, {"secretRef": {"name": "data"}})
    return {
        "name": "app",
        "image": "busybox",
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", _LOOK, "look"],
        "args": random.sample(_TEXTS, 3),
        "env": _draw_variables(random),
        "envFrom": [
            {**source, **_draw_fields(random, 0.4, prefix=("P_", "1."))}
            for source in random.sample(sources, random.randint(0, 2))
        ],
        "ports": [{"name": name, "containerPort": handler.port} for name, handler in handlers.items()],
        "securityContext": security | _draw_fields(random, 0.03, runAsNonRoot=(True,)),
        "lifecycle": {key: handlers[key.lower()].action for key in ("postStart", "preStop") if key.lower() in handlers},
        **{f"{name}Probe": handlers[name].action | timing for name in PROBES},
        **_draw_fields(
            random,
            0.4,
            workingDir=("/tmp", "/new/directory/"),
            terminationMessagePath=("/tmp/message",),
            resources=(
                {"requests": {"cpu": "1m", "memory": "100M"}},
                {"requests": {"cpu": "15m"}, "limits": {"cpu": "1.5", "memory": "0.25Gi", "ephemeral-storage": "9Mi"}},
                {"limits": {"cpu": "0", "memory": "0"}},
                {"limits": {"memory": "129e6"}},
            ),
        ),
    }


def _draw_variables(random: Random) -> list[Object]:
    fields = (*_FIELDS, "spec.nodeName", "spec.serviceAccountName", "status.podIP", "status.podIPs", "status.hostIPs")
    variables: list[Object] = [
        {"name": "PLAIN", "value": "plain"},
        {"name": "NESTED", "value": "in/$(PLAIN)"},
        {"name": "LINES_LEFT", "value": random.choice(("0", "2", "2000"))},
        {"name": "FIELD", "valueFrom": {"fieldRef": {"fieldPath": random.choice(fields)}}},
        {"name": "AMOUNT", "valueFrom": {"resourceFieldRef": _draw_resource(random)}},
    ]
    for name in random.choices(("key", "a.b-c", "HOME", "HOSTNAME", "DATA_SERVICE_PORT", "A(B", "with space"), k=4):
        key = {"name": random.choice(("data", "data", "absent")), "key": random.choice((*DATA, "binary"))}
        source = {random.choice(("configMapKeyRef", "secretKeyRef")): {**key, "optional": random.random() < 0.99}}
        variables.append({"name": name, **random.choice(({"value": random.choice(_TEXTS)}, {"valueFrom": source}))})
    return variables


def _draw_resource(random: Random) -> Object:
    resource, divisors = random.choice(
        (("cpu", ("1", "1m")), ("memory", ("1Mi", "1k")), ("ephemeral-storage", ("1G",)))
    )
    side = random.choice(("limits", "requests"))
    return {"containerName": "app", "resource": f"{side}.{resource}", **_draw_fields(random, 0.7, divisor=divisors)}


def _draw_items(random: Random, contents: list[Object], prefix: str) -> list[Object]:
    paths = random.sample(("key", "dir/file", "dir/deep/file", "./dotted", "a//b", "with space", "a..b", "end/"), 2)
    return [
        {**content, "path": prefix + path, **_draw_fields(random, 0.3, mode=_MODES)}
        for content, path in zip(random.sample(contents, 2), paths, strict=True)
    ]


def _draw_source(random: Random, kind: str, prefix: str = "") -> Object:
    if kind == "serviceAccountToken":
        return {"path": f"{prefix}token", **_draw_fields(random, 0.5, audience=("vault",))}
    if kind == "downwardAPI":
        fields = [{"fieldRef": {"fieldPath": path}} for path in (*_FIELDS, "metadata.labels", "metadata.annotations")]
        return {"items": _draw_items(random, [*fields, {"resourceFieldRef": _draw_resource(random)}], prefix)}
    items = _draw_items(random, [{"key": key} for key in (*DATA, "binary")], prefix)
    name = "absent" if random.random() < 0.1 else "data"
    return {"name": name, "optional": True, **_draw_fields(random, 0.5, items=(items,))}


def _draw_volume(random: Random, pod_name: str) -> Object:
    kind = random.choice(("emptyDir", "emptyDir", "hostPath", "configMap", "secret", "downwardAPI", "projected"))
    if kind == "emptyDir":
        return {kind: _draw_fields(random, 0.5, medium=("Memory",), sizeLimit=("16Mi", "1Ti", "0"))}
    if kind == "hostPath":
        path, path_type = random.choice((("new/deep/", "DirectoryOrCreate"), ("file", "FileOrCreate"), ("any", "")))
        return {kind: {"path": f"{FILES}/{pod_name}/{path}", "type": path_type}}
    if kind == "projected":
        kinds = random.sample(("configMap", "secret", "downwardAPI", "serviceAccountToken"), random.randint(0, 3))
        source = {"sources": [{each: _draw_source(random, each, f"{each}/")} for each in kinds]}
    else:
        source = _draw_source(random, kind)
    if kind == "secret":
        source["secretName"] = source.pop("name")
    return {kind: source | _draw_fields(random, 0.4, defaultMode=_MODES)}


def _draw_mount(random: Random, volume: Object) -> Object:
    path = random.choice(("/v/{}", "/v/{}", "/v/{}/", "v/{}", "/v//{}/./in", "/v/{} x", "/v/a/../{}", "/v/{}:x"))
    if volume["name"] != "v0" and random.random() < 0.15:
        path = random.choice(("/v/v0/{}", "/v/v0/nested/{}"))
    mount = {"name": volume["name"], "mountPath": path.format(volume["name"])}
    if volume.get("hostPath", {}).get("type") not in ("FileOrCreate", ""):
        parts = _draw_fields(random, 0.25, subPath=("key", "dir", "new/deep", "./dir/", ".", ""))
        mount |= parts or _draw_fields(random, 0.1, subPathExpr=("$(NESTED)", "$(PLAIN)", "logs/$(PLAIN)", "$(key)"))
    return mount | _draw_fields(random, 0.25, readOnly=(True, False), mountPropagation=("None", "HostToContainer"))
