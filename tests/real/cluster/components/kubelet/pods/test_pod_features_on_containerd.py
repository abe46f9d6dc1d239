"""Features of pods, checked from within their containers."""

import base64
from pathlib import Path

from k8sfromscratch.api.registry import CONFIG_MAPS, PODS, RUNTIME_CLASSES, SECRETS, SERVICES, TOKEN_REVIEWS
from k8sfromscratch.components.kubelet.pods import pod_worker
from k8sfromscratch.linux.cgroups import list_hierarchies


def config_map(**data: str) -> dict:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "cfg", "namespace": "default"}, "data": data}


def secret(**data: str) -> dict:
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "sec", "namespace": "default"}, "data": encoded}


def waiting(status: dict, name: str = "app") -> str:
    for entry in status.get("containerStatuses", []):
        if entry["name"] == name:
            return entry["state"].get("waiting", {}).get("reason", "")
    return ""


def test_environment(run_story):
    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(COLOR="blue"))
        await cluster.client.create(SECRETS, secret(key="hidden"))
        service = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "db", "namespace": "default"},
            "spec": {"clusterIP": "10.96.0.77", "ports": [{"port": 5432}]},
        }
        await cluster.client.create(SERVICES, service)
        env = [
            {"name": "A", "value": "1"},
            {"name": "B", "value": "$(A)-$(DB_SERVICE_HOST)"},
            {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "sec", "key": "key"}}},
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
            {"name": "CPU", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1m"}}},
        ]
        await cluster.create(
            "env",
            {
                "name": "app",
                "env": env,
                "envFrom": [{"configMapRef": {"name": "cfg"}}],
                "resources": {"limits": {"cpu": "250m"}},
            },
        )
        pod = await cluster.running("env")
        lines = (await cluster.exec("env", "env")).splitlines()
        wanted = {
            "A=1",
            "B=1-10.96.0.77",
            "KEY=hidden",
            f"IP={pod['status']['podIP']}",
            "NODE=n1",
            "CPU=250",
            "COLOR=blue",
            "DB_PORT=tcp://10.96.0.77:5432",
        }
        assert wanted <= set(lines)

    run_story(story)


def test_a_changed_label_reaches_its_file_at_once(run_story, monkeypatch):
    monkeypatch.setattr(pod_worker, "REFRESH_S", 1000.0)

    async def story(cluster):
        items = [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]
        mount = {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        volumes = [{"name": "v", "downwardAPI": {"items": items}}]
        await cluster.create("web", mount, volumes=volumes, metadata={"labels": {"app": "old"}})
        await cluster.running("web")
        await cluster.client.patch(PODS, "web", {"metadata": {"labels": {"app": "new"}}}, "default")

        async def is_updated() -> bool:
            return await cluster.exec("web", "cat", "/v/labels") == 'app="new"'

        await cluster.until(is_updated)

    run_story(story)


def test_volumes_and_their_updates(run_story, tmp_path, monkeypatch):
    monkeypatch.setattr(pod_worker, "REFRESH_S", 0.2)

    async def story(cluster):
        await cluster.client.create(CONFIG_MAPS, config_map(a="1", b="2"))
        await cluster.client.create(SECRETS, secret(key="hidden"))
        (tmp_path / "host").mkdir()
        volumes = [
            {"name": "cfg", "configMap": {"name": "cfg"}},
            {"name": "sec", "secret": {"secretName": "sec", "defaultMode": 0o400}},
            {
                "name": "down",
                "downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]},
            },
            {
                "name": "all",
                "projected": {
                    "sources": [
                        {"configMap": {"name": "cfg", "items": [{"key": "a", "path": "x/a"}]}},
                        {"secret": {"name": "sec"}},
                    ]
                },
            },
            {"name": "mem", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}},
            {"name": "host", "hostPath": {"path": str(tmp_path / "host")}},
        ]
        mounts = [{"name": v["name"], "mountPath": f"/v/{v['name']}", "readOnly": v["name"] == "host"} for v in volumes]
        mounts.append({"name": "cfg", "mountPath": "/v/one", "subPath": "b"})
        mounts.append({"name": "mem", "mountPath": "/v/sub", "subPathExpr": "$(WHO)/dir"})
        container = {"name": "app", "volumeMounts": mounts, "env": [{"name": "WHO", "value": "me"}]}
        await cluster.create(
            "vols", container, volumes=volumes, metadata={"labels": {"app": "vols"}}, securityContext={"fsGroup": 1234}
        )
        await cluster.running("vols")
        script = (
            "cd /v; cat cfg/a sec/key down/labels all/x/a all/key one; stat -c %a:%g sec/..data/key mem; df mem | tail"
            " -1; ls mem; touch host/x"
        )
        lines = (await cluster.exec("vols", "sh", "-c", script)).splitlines()
        assert lines[0] == '1hiddenapp="vols"1hidden2440:1234'
        assert lines[1].endswith(":1234")
        assert lines[2].split()[:2] == ["tmpfs", "1024"]
        assert lines[3] == "me"
        assert "Read-only file system" in lines[4]
        await cluster.client.update(CONFIG_MAPS, config_map(a="3", c="4"))
        await cluster.client.patch(PODS, "vols", {"metadata": {"labels": {"app": "new"}}}, "default")

        async def updated() -> bool:
            return (
                await cluster.exec("vols", "sh", "-c", "ls /v/cfg; cat /v/cfg/a /v/all/x/a /v/down/labels")
                == 'a\nc\n33app="new"'
            )

        await cluster.until(updated)

    run_story(story)


def test_a_service_account_token_identifies_the_pod(run_story):
    async def story(cluster):
        await cluster.client.create(
            CONFIG_MAPS,
            config_map(**{"ca.crt": "CERT"}) | {"metadata": {"name": "kube-root-ca.crt", "namespace": "default"}},
        )
        await cluster.create("api", automountServiceAccountToken=True)
        pod = await cluster.running("api")
        directory = "/var/run/secrets/kubernetes.io/serviceaccount"
        assert (
            await cluster.exec("api", "sh", "-c", f"cd {directory}; cat ca.crt namespace; df . | tail -1")
        ).startswith("CERTdefaulttmpfs")
        token = await cluster.exec("api", "cat", f"{directory}/token")
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        status = (await cluster.client.create(TOKEN_REVIEWS, review))["status"]
        assert status["user"]["username"] == "system:serviceaccount:default:default"
        assert status["user"]["extra"]["authentication.kubernetes.io/pod-uid"] == [pod["metadata"]["uid"]]

    run_story(story)


def test_a_pod_waits_for_missing_objects(run_story, monkeypatch):
    monkeypatch.setattr(pod_worker, "STEP_RETRY_S", 0.2)

    async def story(cluster):
        await cluster.create("env", {"name": "app", "envFrom": [{"configMapRef": {"name": "cfg"}}]})
        mount = {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        await cluster.create("vol", mount, volumes=[{"name": "v", "configMap": {"name": "cfg"}}])
        await cluster.create("unused", volumes=[{"name": "v", "configMap": {"name": "cfg"}}])
        await cluster.pod_where("env", lambda s: waiting(s) == "CreateContainerConfigError")
        assert await cluster.event("env", "Failed") == 'Error: configmap "cfg" not found'
        assert 'configmap "cfg" not found' in await cluster.event("vol", "FailedMount")
        await cluster.pod_where("vol", lambda s: waiting(s) == "ContainerCreating")
        await cluster.running("unused")
        await cluster.client.create(CONFIG_MAPS, config_map(A="1"))
        await cluster.running("env")
        await cluster.running("vol")

    run_story(story)


def test_unsupported_features_are_rejected(run_story):
    async def story(cluster):
        mount = {"name": "app", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        await cluster.create("git", mount, volumes=[{"name": "v", "gitRepo": {"repository": "r"}}])
        assert "volumes of type gitRepo are not supported" in await cluster.event("git", "FailedMount")

    run_story(story)


def test_host_names_and_variables_from_files(run_story):
    async def story(cluster):
        writer = {
            "name": "writer",
            "image": "busybox",
            "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", "echo \"WHO='me'\" > /v/a.env; ln -s /etc/passwd /v/link"],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        }

        def reader(path):
            ref = {"volumeName": "v", "path": path, "key": "WHO"}
            return {"name": "app", "env": [{"name": "WHO", "valueFrom": {"fileKeyRef": ref}}]}

        shared = {"initContainers": [writer], "volumes": [{"name": "v", "emptyDir": {}}]}
        await cluster.create("env", reader("a.env"), **shared, hostnameOverride="db.example.com")
        await cluster.create("linked", reader("link"), **shared)
        await cluster.running("env")
        assert (
            await cluster.exec("env", "sh", "-c", "echo $WHO; hostname; hostname -f") == "me\n" + 2 * "db.example.com\n"
        )
        await cluster.pod_where("linked", lambda s: waiting(s) == "CreateContainerConfigError")
        assert "Too many levels of symbolic links" in await cluster.event("linked", "Failed")

    run_story(story)


def test_rules_for_exit_codes_restart_containers(run_story):
    async def story(cluster):
        def rule(code, action):
            codes = {"operator": "In", "values": [code]}
            return {"restartPolicy": "Never", "restartPolicyRules": [{"action": action, "exitCodes": codes}]}

        again = "echo run; [ -e /v/been ] && exit 1; touch /v/been; exit 42"
        mount = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        options = {"restartPolicy": "Never", "volumes": [{"name": "v", "emptyDir": {}}]}
        await cluster.create(
            "one", {"name": "app", "command": ["sh", "-c", again], **mount, **rule(42, "Restart")}, **options
        )
        watcher = {"name": "watcher", "command": ["sh", "-c", again], **mount, **rule(42, "RestartAllContainers")}
        await cluster.create("all", {"name": "app"}, watcher, **options)
        (status,) = (await cluster.ended("one", "Failed"))["status"]["containerStatuses"]
        assert (status["restartCount"], status["lastState"]["terminated"]["exitCode"]) == (1, 42)
        pod = await cluster.pod_where(
            "all", lambda s: [c["restartCount"] for c in s.get("containerStatuses", ())] == [1, 1]
        )
        assert pod["status"]["phase"] == "Running"
        message = "Stopping container app, because the exit of container watcher restarts all containers"
        await cluster.event_with("all", "Killing", message)

    run_story(story)


def test_a_runtime_class_selects_the_handler_of_the_runtime(run_story, containerd):
    async def story(cluster):
        for name, handler in (("second", containerd.other_handler), ("missing", "kata")):
            body = {
                "apiVersion": "node.k8s.io/v1",
                "kind": "RuntimeClass",
                "metadata": {"name": name},
                "handler": handler,
            }
            await cluster.client.create(RUNTIME_CLASSES, body)
        await cluster.create("plain")
        await cluster.create("isolated", runtimeClassName="second")
        await cluster.create("impossible", runtimeClassName="missing")
        for name, handler in (("plain", ""), ("isolated", containerd.other_handler)):
            uid = (await cluster.running(name))["metadata"]["uid"]
            ((_, sandbox),) = await cluster.runtime.list_sandboxes(uid)
            answer = await cluster.runtime._runtime("PodSandboxStatus", pod_sandbox_id=sandbox.id)
            assert answer.status.runtime_handler == handler
        await cluster.event_with("impossible", "FailedCreatePodSandBox", "kata")

    run_story(story)


def test_images_that_are_not_available(run_story):
    async def story(cluster):
        await cluster.create("never", {"name": "app", "image": "absent:1", "imagePullPolicy": "Never"})
        await cluster.create("pull", {"name": "app", "image": "localhost:1/absent:1"})
        await cluster.create("wrong", {"name": "app", "image": "Not/An/Image"})
        await cluster.create("run", {"name": "app", "command": ["no-such-program"]}, restartPolicy="Never")
        await cluster.pod_where("never", lambda s: waiting(s) == "ErrImageNeverPull")
        await cluster.pod_where("pull", lambda s: waiting(s) == "ImagePullBackOff")
        await cluster.pod_where("wrong", lambda s: waiting(s) == "InvalidImageName")
        await cluster.event_with("pull", "Failed", "connection refused")
        failed = (await cluster.ended("run", "Failed"))["status"]["containerStatuses"][0]["state"]["terminated"]
        assert (failed["reason"], failed["exitCode"]) == ("StartError", 128)

    run_story(story)


def test_security_hosts_and_resolver(run_story):
    async def story(cluster):
        context = {
            "runAsUser": 77,
            "capabilities": {"drop": ["ALL"]},
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
        }
        await cluster.create(
            "plain",
            {"name": "app", "securityContext": context},
            hostAliases=[{"ip": "1.2.3.4", "hostnames": ["alias"]}],
        )
        await cluster.create("host", hostNetwork=True)
        status = (await cluster.running("plain"))["status"]
        script = (
            "id -u; grep -E 'CapEff|NoNewPrivs|Seccomp:' /proc/self/status; hostname; cat /etc/hosts /etc/resolv.conf"
        )
        text = await cluster.exec("plain", "sh", "-c", script)
        assert text.splitlines()[:3] == ["77", "CapEff:\t0000000000000000", "NoNewPrivs:\t1"]
        assert f"{status['podIP']}\tplain\n" in text
        assert "1.2.3.4\talias\n" in text
        assert (
            "search default.svc.cluster.local svc.cluster.local cluster.local\nnameserver 10.96.0.10\noptions ndots:5"
            in text
        )
        assert (await cluster.running("host"))["status"]["podIP"] == "127.0.0.1"
        assert "nameserver 192.0.2.53" in await cluster.exec("host", "cat", "/etc/resolv.conf")
        cluster.options.resolv_conf.write_text("nameserver 192.0.2.54\n")
        await cluster.create("later", dnsPolicy="Default")
        await cluster.running("later")
        assert await cluster.exec("later", "cat", "/etc/resolv.conf") == "nameserver 192.0.2.54\n", (
            "the machine's resolver has changed"
        )
        assert await cluster.exec("later", "cat", "/proc/sys/net/ipv4/ip_unprivileged_port_start") == "0\n"

    run_story(story)


def test_probes(run_story):
    async def story(cluster):
        # The default timeout of one second could fail on a slow machine.
        patient = {"periodSeconds": 1, "timeoutSeconds": 60, "failureThreshold": 1}
        serve = (
            "mkdir /www; echo ok >/www/index.html; touch /tmp/alive; httpd -p 8080 -h /www; trap 'exit 0' TERM; sleep"
            " 1000 & wait"
        )
        await cluster.create(
            "probed",
            {
                "name": "app",
                "command": ["sh", "-c", serve],
                "ports": [{"name": "http", "containerPort": 8080}],
                "startupProbe": {"tcpSocket": {"port": "http"}, "periodSeconds": 1, "failureThreshold": 30},
                "readinessProbe": {"httpGet": {"path": "/index.html", "port": "http"}, **patient},
                "livenessProbe": {"exec": {"command": ["test", "-e", "/tmp/alive"]}, **patient},
            },
        )
        await cluster.running("probed")
        await cluster.exec("probed", "mv", "/www/index.html", "/www/x")
        await cluster.pod_where("probed", lambda s: not s["containerStatuses"][0]["ready"])
        await cluster.event_with(
            "probed", "Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 404"
        )
        await cluster.exec("probed", "mv", "/www/x", "/www/index.html")
        await cluster.running("probed")
        await cluster.exec("probed", "rm", "/tmp/alive")
        await cluster.pod_where(
            "probed", lambda s: s["containerStatuses"][0]["restartCount"] == 1 and s["containerStatuses"][0]["ready"]
        )
        assert await cluster.event("probed", "Killing") == "Container app failed liveness probe, will be restarted"

    run_story(story)


def test_the_containers_of_a_pod_share_a_limit_of_processes(run_story):
    async def story(cluster):
        def groups(uid: str) -> list[Path]:
            return [
                found
                for hierarchy in list_hierarchies()
                if (found := hierarchy / f"kubepods/besteffort/pod{uid}").exists()
            ]

        # The processes of both containers exceed the limit. Those of one leave enough for the runtime to start the
        # other.
        forty = "for i in $(seq 40); do sleep 1000 & done; wait"
        uid = (
            await cluster.create(
                "many", *({"name": name, "command": ["sh", "-c", forty]} for name in "ab"), restartPolicy="Never"
            )
        )["metadata"]["uid"]
        await cluster.pod_where(
            "many", lambda s: any("terminated" in c["state"] for c in s.get("containerStatuses", ()))
        )
        assert "can't fork" in await cluster.log("many", "a") + await cluster.log("many", "b")
        assert groups(uid)
        await cluster.client.delete(PODS, "many", "default")

        async def removed() -> bool:
            return not groups(uid)

        await cluster.until(removed)

    run_story(story, pod_pids_max=70)


def test_seccomp_default(run_story):
    async def story(cluster):
        await cluster.create(
            "plain", {"name": "app"}, {"name": "free", "securityContext": {"seccompProfile": {"type": "Unconfined"}}}
        )
        await cluster.running("plain")
        modes = [
            await cluster.exec("plain", "grep", "Seccomp:", "/proc/self/status", container=name)
            for name in ("app", "free")
        ]
        assert modes == ["Seccomp:\t2\n", "Seccomp:\t0\n"]

    run_story(story, seccomp_default=True)
