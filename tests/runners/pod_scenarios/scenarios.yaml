# Each scenario is a pod and a list of steps. After the last step, the pod is deleted.
#
# A container has the name `app` and the image busybox, unless it sets others. It runs until the step `exit`, and ends
# with 0 after SIGTERM. Its argument is another reaction to SIGTERM: "" ignores it. The runner answers the requests of
# probes and hooks: `answers` contains the first status code of a path. With `has-config-map`, the pod begins with its
# ConfigMap.
#
# Steps that act:   exit NAME CODE | delete [GRACE_S] | answer PATH CODE… | create-config-map |
#                   kill-sandbox | {patch: …, subresource: …}
# Steps that wait:  phase PHASE | is CONDITION | not CONDITION | event REASON | requests NAME CPU | gone |
#                   running|waiting|terminated NAME [REASON] [RESTART_COUNT] [ready] [started]
# The status after each step that waits is compared.

# Starting

one-container: {steps: [is Ready]}
two-containers:
  spec: {containers: [{}, {name: other}]}
  steps: [is Ready]
host-network:
  spec: {hostNetwork: true}
  steps: [is Ready]
guaranteed:
  spec: {containers: [{resources: {limits: {cpu: 200m, memory: 64Mi}}}]}
  steps: [is Ready]
read-only-mount:
  spec:
    volumes: [{name: scratch, emptyDir: {}}]
    containers: [{volumeMounts: [{name: scratch, mountPath: /scratch, readOnly: true}]}]
  steps: [is Ready]
group-without-user:
  spec: {restartPolicy: Never, containers: [{securityContext: {runAsGroup: 7}, command: [sh, -c, "id >/dev/termination-log"]}]}
  steps: [phase Succeeded]
readiness-gate:
  spec: {readinessGates: [{conditionType: example.com/gate}]}
  steps:
    - is ContainersReady
    - {subresource: status, patch: {status: {conditions: [{type: example.com/gate, status: "True"}]}}}
    - is Ready
    - {subresource: status, patch: {status: {conditions: [{type: example.com/gate, status: "False"}]}}}
    - not Ready
too-many-name-servers:
  spec: {dnsConfig: {nameservers: [192.0.2.61, 192.0.2.62, 192.0.2.63]}}
  steps: [is Ready]
ephemeral-container:
  steps:
    - is Ready
    - subresource: ephemeralcontainers
      patch: {spec: {ephemeralContainers: [{name: debug, image: busybox, imagePullPolicy: Never, command: ["false"]}]}}
    - terminated debug

# Failing to start

missing-command-never:
  spec: {restartPolicy: Never, containers: [{command: [/missing]}]}
  steps: [phase Failed]
missing-command:
  spec: {containers: [{command: [/missing]}]}
  steps: [waiting app CrashLoopBackOff 2]
missing-config-map:
  spec: {containers: [{envFrom: [{configMapRef: {name: missing-config-map}}]}]}
  steps: [waiting app CreateContainerConfigError, create-config-map, is Ready]
missing-secret:
  spec: {containers: [{env: [{name: A, valueFrom: {secretKeyRef: {name: missing, key: a}}}]}]}
  steps: [waiting app CreateContainerConfigError]
missing-key:
  spec: {containers: [{env: [{name: A, valueFrom: {configMapKeyRef: {name: missing-key, key: other}}}]}]}
  has-config-map: true
  steps: [waiting app CreateContainerConfigError]
missing-volume:
  spec:
    volumes: [{name: config, configMap: {name: missing-volume}}]
    containers: [{volumeMounts: [{name: config, mountPath: /config}]}]
  steps: [event FailedMount, create-config-map, is Ready]
missing-host-path:
  spec:
    volumes: [{name: host, hostPath: {path: /missing, type: Directory}}]
    containers: [{volumeMounts: [{name: host, mountPath: /host}]}]
  steps: [event FailedMount]
root-is-forbidden:
  spec: {securityContext: {runAsNonRoot: true}}
  steps: [waiting app CreateContainerConfigError]
one-of-two-cannot-start:
  spec: {containers: [{securityContext: {runAsNonRoot: true, runAsUser: 0}}, {name: other}]}
  steps: [running other ready]
rejected-by-selector:
  spec: {nodeSelector: {example.com/missing: "true"}}
  steps: [phase Failed]
unknown-resource:
  spec: {containers: [{resources: {limits: {example.com/missing: 1}}}]}
  steps: [is Ready]
rejected-by-sysctl:
  spec: {securityContext: {sysctls: [{name: kernel.msgmax, value: "10000"}]}}
  steps: [phase Failed]
rejected-by-system:
  spec: {os: {name: windows}}
  steps: [phase Failed]

# Images

pulled-image:
  spec: {containers: [{image: "REGISTRY/pulled:1", imagePullPolicy: Always}]}
  steps: [is Ready]
image-never-pulled:
  spec: {containers: [{image: "missing:1", imagePullPolicy: Never}]}
  steps: [waiting app ErrImageNeverPull]
invalid-image-name:
  spec: {containers: [{image: "UPPER/Case"}]}
  steps: [waiting app InvalidImageName]
failed-pull:
  spec: {containers: [{image: "127.0.0.1:1/missing:1"}]}
  steps: [waiting app ImagePullBackOff, {patch: {spec: {containers: [{name: app, image: busybox}]}}}, is Ready]
changed-image:
  steps: [is Ready, {patch: {spec: {containers: [{name: app, image: "registry.k8s.io/pause:3.10"}]}}}, running app 1]
changed-image-never:
  spec: {restartPolicy: Never}
  steps: [is Ready, {patch: {spec: {containers: [{name: app, image: "registry.k8s.io/pause:3.10"}]}}}, running app 1]
changed-to-missing-image:
  spec: {containers: [{imagePullPolicy: Never}]}
  steps: [is Ready, {patch: {spec: {containers: [{name: app, image: "missing:1"}]}}}, waiting app ErrImageNeverPull]

# Ending and restarting

never-succeeds:
  spec: {restartPolicy: Never}
  steps: [is Ready, exit app 0, phase Succeeded]
never-fails:
  spec: {restartPolicy: Never}
  steps: [is Ready, exit app 3, phase Failed]
never-one-of-two-fails:
  spec: {restartPolicy: Never, containers: [{}, {name: other}]}
  steps: [is Ready, exit app 3, terminated app, exit other 0, phase Failed]
on-failure:
  spec: {restartPolicy: OnFailure}
  steps: [is Ready, exit app 1, running app 1, exit app 0, phase Succeeded]
on-failure-one-of-two-succeeds:
  spec: {restartPolicy: OnFailure, containers: [{}, {name: other}]}
  steps: [is Ready, exit app 0, terminated app]
always-after-success: {steps: [is Ready, exit app 0, running app 1]}
always-after-failure: {steps: [is Ready, exit app 1, running app 1]}
crash-loop: {steps: [is Ready, exit app 1, running app 1, exit app 2, running app 2, exit app 3, running app 3]}
termination-message:
  spec: {restartPolicy: Never, containers: [{command: [sh, -c, "echo done >/dev/termination-log"]}]}
  steps: [phase Succeeded]
message-from-log:
  spec:
    restartPolicy: Never
    containers: [{command: [sh, -c, "echo one; echo two; exit 1"], terminationMessagePolicy: FallbackToLogsOnError}]
  steps: [phase Failed]
deadline:
  steps: [is Ready, {patch: {spec: {activeDeadlineSeconds: 1}}}, phase Failed]
deadline-before-start:
  spec: {containers: [{image: "missing:1", imagePullPolicy: Never}]}
  steps: [waiting app ErrImageNeverPull, {patch: {spec: {activeDeadlineSeconds: 1}}}, phase Failed]
lost-sandbox: {steps: [is Ready, kill-sandbox, running app 1]}
lost-sandbox-never:
  spec: {restartPolicy: Never}
  steps: [is Ready, kill-sandbox, phase Succeeded]
lost-sandbox-with-init:
  spec: {initContainers: [{name: init}]}
  steps: [running init, exit init 0, is Ready, kill-sandbox, running init 1, exit init 0, running app 1]
resized:
  spec: {containers: [{resources: {requests: {cpu: 10m}}}]}
  steps:
    - is Ready
    - {subresource: resize, patch: {spec: {containers: [{name: app, resources: {requests: {cpu: 20m}}}]}}}
    - requests app 20m

# Init containers

two-init-containers:
  spec: {initContainers: [{name: first}, {name: second}]}
  steps: [running first, exit first 0, running second, exit second 0, is Ready]
init-fails-never:
  spec: {restartPolicy: Never, initContainers: [{name: first}, {name: second}]}
  steps: [running first, exit first 1, phase Failed]
init-fails-once:
  spec: {initContainers: [{name: init}]}
  steps: [running init, exit init 1, running init 1, exit init 0, is Ready]
init-crash-loop:
  spec: {initContainers: [{name: init}]}
  steps: [running init, exit init 1, running init 1, exit init 2, running init 2]
init-without-image:
  spec: {initContainers: [{name: init, image: "missing:1", imagePullPolicy: Never}]}
  steps: [waiting init ErrImageNeverPull]
deleted-during-init:
  spec: {initContainers: [{name: init}]}
  steps: [running init]
restart-after-init:
  spec: {initContainers: [{name: init, command: ["true"]}]}
  steps: [is Ready, exit app 1, running app 1]

# Sidecars

sidecar:
  spec: {initContainers: [{name: side, restartPolicy: Always}]}
  steps: [is Ready]
sidecar-restarts:
  spec: {restartPolicy: Never, initContainers: [{name: side, restartPolicy: Always}]}
  steps: [is Ready, exit side 0, running side 1 ready]
sidecar-outlives-success:
  spec: {restartPolicy: Never, initContainers: [{name: side, restartPolicy: Always, args: [""]}]}
  steps: [is Ready, exit app 0, event Killing, exit side 1, phase Succeeded]
sidecar-outlives-failure:
  spec: {restartPolicy: Never, initContainers: [{name: side, restartPolicy: Always, args: [""]}]}
  steps: [is Ready, exit app 1, event Killing, exit side 0, phase Failed]
sidecar-and-failed-init:
  spec: {restartPolicy: Never, initContainers: [{name: side, restartPolicy: Always}, {name: init}]}
  steps: [running init, exit init 1, phase Failed]
sidecar-with-startup-probe:
  spec: {initContainers: [{name: side, restartPolicy: Always, startupProbe: {httpGet: {path: up}, failureThreshold: 999}}]}
  answers: {up: 500}
  steps: [event Unhealthy, answer up 200, is Ready]
sidecar-is-not-ready:
  spec: {initContainers: [{name: side, restartPolicy: Always, readinessProbe: {httpGet: {path: ready}}}]}
  steps: [is Ready, answer ready 500, not Ready]
sidecar-fails-its-probe:
  spec: {restartPolicy: Never, initContainers: [{name: side, restartPolicy: Always, livenessProbe: {httpGet: {path: live}}}]}
  steps: [is Ready, answer live 500 200, running side 1]
sidecar-hook-runs-at-once:
  spec:
    initContainers: [{name: side, restartPolicy: Always, lifecycle: {preStop: {exec: {command: ["false"]}}}}]
    containers: [{args: [""]}]
  steps: [is Ready, delete, event FailedPreStopHook, exit app 0, gone]
sidecars-stop-last:
  spec:
    initContainers: [{name: first, restartPolicy: Always}, {name: second, restartPolicy: Always}]
    containers: [{args: [""]}]
  steps: [is Ready, delete, event Killing, exit app 0, gone]

# Probes

readiness:
  spec: {containers: [{readinessProbe: {httpGet: {path: ready}}}]}
  answers: {ready: 503}
  steps: [event Unhealthy, answer ready 200, is Ready, answer ready 500, not Ready]
readiness-by-command:
  spec: {containers: [{readinessProbe: {exec: {command: [ls, /gate/ready]}, periodSeconds: 10}}]}
  steps: [event Unhealthy]
readiness-by-silent-command:
  spec: {containers: [{readinessProbe: {exec: {command: ["false"]}, periodSeconds: 10}}]}
  steps: [event Unhealthy]
readiness-by-missing-command:
  spec: {containers: [{readinessProbe: {exec: {command: [/missing]}, periodSeconds: 10}}]}
  steps: [event Unhealthy]
readiness-by-closed-port:
  spec: {containers: [{readinessProbe: {tcpSocket: {port: 1}}}]}
  steps: [event Unhealthy]
readiness-by-unknown-port:
  spec: {containers: [{readinessProbe: {tcpSocket: {port: missing}}}]}
  steps: [event Unhealthy]
liveness:
  spec: {containers: [{livenessProbe: {httpGet: {path: live}}}]}
  steps: [is Ready, answer live 500 200, running app 1]
liveness-never:
  spec: {restartPolicy: Never, containers: [{args: [exit 7], livenessProbe: {httpGet: {path: live}}}]}
  steps: [is Ready, answer live 500 200, phase Failed]
liveness-never-one-of-two:
  spec: {restartPolicy: Never, containers: [{livenessProbe: {httpGet: {path: live}}}, {name: other}]}
  steps: [is Ready, answer live 500 200, terminated app]
liveness-by-missing-command:
  spec: {containers: [{livenessProbe: {exec: {command: [/missing]}, periodSeconds: 10}}]}
  steps: [event Unhealthy]
liveness-on-failure:
  spec: {restartPolicy: OnFailure, containers: [{livenessProbe: {httpGet: {path: live}}}]}
  steps: [is Ready, answer live 500 200, running app 1]
liveness-with-own-grace-period:
  spec: {containers: [{args: [""], livenessProbe: {httpGet: {path: live}, terminationGracePeriodSeconds: 1}}]}
  steps: [is Ready, answer live 500 200, running app 1, delete 1, gone]
liveness-and-slow-stop:
  spec: {containers: [{args: [""], livenessProbe: {httpGet: {path: live}}}]}
  steps: [is Ready, answer live 500 200, event Killing, exit app 4, running app 1, delete 1, gone]
startup:
  spec: {containers: [{startupProbe: {httpGet: {path: up}, failureThreshold: 999}, livenessProbe: {httpGet: {path: up}}}]}
  answers: {up: 500}
  steps: [event Unhealthy, answer up 200, is Ready]
startup-fails:
  spec:
    restartPolicy: Never
    containers: [{args: [exit 7], startupProbe: {httpGet: {path: up}, initialDelaySeconds: 5}}]
  answers: {up: 500}
  steps: [phase Failed]

# Hooks and deletion

post-start:
  spec: {containers: [{lifecycle: {postStart: {exec: {command: ["true"]}}}}]}
  steps: [is Ready]
post-start-fails:
  spec: {restartPolicy: Never, containers: [{args: [exit 7], lifecycle: {postStart: {exec: {command: [sh, -c, "sleep 2; false"]}}}}]}
  steps: [phase Failed]
pre-stop:
  spec: {containers: [{lifecycle: {preStop: {httpGet: {path: stop}}}}]}
  steps: [is Ready]
pre-stop-fails:
  spec: {containers: [{lifecycle: {preStop: {exec: {command: ["false"]}}}}]}
  steps: [is Ready]
deleted-with-exit-code:
  spec: {containers: [{args: [exit 143]}]}
  steps: [is Ready]
killed-after-grace-period:
  spec: {terminationGracePeriodSeconds: 1, containers: [{args: [""]}]}
  steps: [is Ready]
deleted-by-force: {steps: [is Ready, delete 0, event Killing]}
