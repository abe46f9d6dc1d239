# What a Pod may say, and what an update may change.
at: /api/v1/namespaces/${ns}/pods
objects:
  pod:
    apiVersion: v1
    kind: Pod
    metadata: {name: web}
    spec:
      automountServiceAccountToken: false
      containers: [{name: c, image: "nginx:1.19"}]
  env: {apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: c, image: nginx, env: [{name: A, value: b}]}]}}
  binding: {apiVersion: v1, kind: Binding, metadata: {name: web}, target: {apiVersion: v1, kind: Node, name: n1}}
scenarios:
  pod-defaults:
    minimal: {POST: , body: pod}
    token volume: {POST: , body: pod, set: {metadata/name: token}, drop: [spec/automountServiceAccountToken]}
    latest: {POST: , body: pod, set: {metadata/name: latest, spec/containers/0/image: nginx}}
    ports and probes:
      POST:
      body: pod
      set:
        metadata/name: ports
        spec/containers/0/ports: [{containerPort: 80}, {name: dns, containerPort: 53, protocol: UDP}]
        spec/containers/0/livenessProbe: {httpGet: {port: 80}}
        spec/containers/0/readinessProbe: {tcpSocket: {port: http}, periodSeconds: 3}
        spec/containers/0/startupProbe: {exec: {command: [ls]}}
        spec/containers/0/lifecycle: {postStart: {httpGet: {port: 80, path: /x}}, preStop: {exec: {command: [ls]}}}
    volumes:
      POST:
      body: pod
      set:
        metadata/name: volumes
        spec/volumes:
          - {name: a, emptyDir: {}}
          - {name: b, configMap: {name: x}}
          - {name: c, secret: {secretName: x, optional: true}}
          - {name: d, hostPath: {path: /x}}
          - {name: e, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.name}}]}}
          - {name: f, projected: {sources: [{serviceAccountToken: {path: token}}, {configMap: {name: x}}]}}
          - {name: g}
          - {name: h, persistentVolumeClaim: {claimName: x}}
        spec/containers/0/volumeMounts: [{name: a, mountPath: /a}]
    resources:
      POST:
      body: pod
      set:
        metadata/name: resources
        spec/containers/0/resources: {limits: {cpu: "0.5", memory: 1Gi, example.com/gpu: 2}}
        spec/initContainers: [{name: i, image: busybox, resources: {requests: {cpu: 1500m, memory: 0.5Gi}}}]
    env from fields:
      POST:
      body: pod
      set:
        metadata/name: env
        spec/containers/0/env:
          - {name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          - {name: B, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
          - {name: C, valueFrom: {configMapKeyRef: {name: x, key: y}}}
          - {name: D, valueFrom: {secretKeyRef: {name: x, key: y, optional: true}}}
        spec/containers/0/envFrom: [{configMapRef: {name: x}}, {prefix: P_, secretRef: {name: y}}]
    scheduling:
      POST:
      body: pod
      set:
        metadata/name: scheduling
        spec/nodeSelector: {disk: ssd}
        spec/tolerations: [{key: a, operator: Exists, effect: NoSchedule}, {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 5}]
        spec/affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {a: b}}}]
        spec/topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}]
    host network: {POST: , body: pod, set: {metadata/name: host, spec/hostNetwork: true, spec/containers/0/ports: [{containerPort: 80}]}}
    security context:
      POST:
      body: pod
      set:
        metadata/name: secure
        spec/securityContext: {runAsUser: 1000, runAsNonRoot: true, fsGroup: 2000, supplementalGroups: [1, 2], sysctls: [{name: kernel.shm_rmid_forced, value: "0"}]}
        spec/containers/0/securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {add: [NET_ADMIN], drop: [ALL]}}
    priority class: {POST: , body: pod, set: {metadata/name: priority, spec/priorityClassName: system-node-critical}}
    guaranteed: {POST: , body: pod, set: {metadata/name: guaranteed, spec/containers/0/resources: {limits: {cpu: 1, memory: 1Gi}, requests: {cpu: 1, memory: 1Gi}}}}
    status is ignored: {POST: , body: pod, set: {metadata/name: status, status: {phase: Running}}}
    quantity forms: {POST: , body: pod, set: {metadata/name: quantities, spec/containers/0/resources: {requests: {cpu: "1.50", memory: "1048576"}, limits: {cpu: "2000m", memory: "1024Ki", ephemeral-storage: "1e3"}}}}

  pod-names:
    no name: {POST: , body: pod, drop: [metadata/name]}
    no metadata: {POST: , body: pod, drop: [metadata]}
    capital: {POST: , body: pod, set: {metadata/name: Web}}
    underscore: {POST: , body: pod, set: {metadata/name: a_b}}
    trailing dash: {POST: , body: pod, set: {metadata/name: a-}}
    slash: {POST: , body: pod, set: {metadata/name: a/b}}
    dots: {POST: , body: pod, set: {metadata/name: a.b.c}}
    two dots: {POST: , body: pod, set: {metadata/name: a..b}}
    too long: {POST: , body: pod, set: {metadata/name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
    generated: {POST: , body: pod, set: {metadata/generateName: web-}, drop: [metadata/name]}
    bad generate name: {POST: , body: pod, set: {metadata/generateName: Web_}, drop: [metadata/name]}
    both names: {POST: , body: pod, set: {metadata/generateName: web-, metadata/name: both}}
    other namespace: {POST: , body: pod, set: {metadata/namespace: elsewhere}}
    no such namespace: {POST: /api/v1/namespaces/elsewhere/pods, body: pod}
    label key: {POST: , body: pod, set: {metadata/labels: {"a/b/c": d}}}
    label key prefix: {POST: , body: pod, set: {metadata/labels: {"A_/b": d}}}
    empty label key: {POST: , body: pod, set: {metadata/labels: {"": d}}}
    label value: {POST: , body: pod, set: {metadata/labels: {a: "not good"}}}
    long label value: {POST: , body: pod, set: {metadata/labels: {a: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}}
    annotation key: {POST: , body: pod, set: {metadata/annotations: {"a b": d}}}
    owner without uid: {POST: , body: pod, set: {metadata/ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: a}]}}
    owner of nothing: {POST: , body: pod, set: {metadata/ownerReferences: [{}]}}
    owner is an event: {POST: , body: pod, set: {metadata/ownerReferences: [{apiVersion: v1, kind: Event, name: a, uid: b}]}}
    two controllers: {POST: , body: pod, set: {metadata/ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: a, uid: b, controller: true}, {apiVersion: v1, kind: ConfigMap, name: c, uid: d, controller: true}]}}
    finalizer: {POST: , body: pod, set: {metadata/finalizers: [mine]}}
    bad finalizer: {POST: , body: pod, set: {metadata/finalizers: ["a b/c"]}}
    both garbage finalizers: {POST: , body: pod, set: {metadata/finalizers: [orphan, foregroundDeletion]}}

  pod-containers:
    none: {POST: , body: pod, set: {spec/containers: []}}
    no spec: {POST: , body: pod, drop: [spec]}
    "null": {POST: , body: pod, set: {spec/containers: null}}
    no name: {POST: , body: pod, drop: [spec/containers/0/name]}
    bad name: {POST: , body: pod, set: {spec/containers/0/name: Not_Good}}
    no image: {POST: , body: pod, drop: [spec/containers/0/image]}
    image with space: {POST: , body: pod, set: {spec/containers/0/image: " nginx"}}
    same name twice: {POST: , body: pod, set: {spec/containers: [{name: c, image: x}, {name: c, image: y}]}}
    same name as init: {POST: , body: pod, set: {spec/initContainers: [{name: c, image: x}]}}
    pull policy: {POST: , body: pod, set: {spec/containers/0/imagePullPolicy: Sometimes}}
    message policy: {POST: , body: pod, set: {spec/containers/0/terminationMessagePolicy: Sometimes}}
    init with probe: {POST: , body: pod, set: {spec/initContainers: [{name: i, image: x, livenessProbe: {exec: {command: [a]}}}]}}
    init with lifecycle: {POST: , body: pod, set: {spec/initContainers: [{name: i, image: x, lifecycle: {preStop: {exec: {command: [a]}}}}]}}
    ephemeral on creation: {POST: , body: pod, set: {spec/ephemeralContainers: [{name: e, image: x, imagePullPolicy: Always, terminationMessagePolicy: File}]}}
    relative working directory: {POST: , body: pod, set: {metadata/name: workdir, spec/containers/0/workingDir: a}}
    stdin: {POST: , body: pod, set: {metadata/name: stdin, spec/containers/0/stdin: true, spec/containers/0/tty: true}}

  pod-ports:
    zero: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 0}]}}
    negative: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: -1}]}}
    too high: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 65536}]}}
    protocol: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, protocol: tcp}]}}
    name too long: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, name: a-name-that-is-too-long}]}}
    name in capitals: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, name: HTTP}]}}
    name of digits: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, name: "80"}]}}
    same name twice: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, name: a}, {containerPort: 2, name: a}]}}
    same host port twice: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, hostPort: 80}, {containerPort: 2, hostPort: 80}]}}
    host port of other protocol: {POST: , body: pod, set: {spec/containers/0/ports: [{containerPort: 1, hostPort: 80}, {containerPort: 2, hostPort: 80, protocol: UDP}]}}
    host port too high: {POST: , body: pod, set: {metadata/name: high, spec/containers/0/ports: [{containerPort: 1, hostPort: 65536}]}}
    host network mismatch: {POST: , body: pod, set: {spec/hostNetwork: true, spec/containers/0/ports: [{containerPort: 1, hostPort: 2}]}}
    host IP: {POST: , body: pod, set: {metadata/name: hostip, spec/containers/0/ports: [{containerPort: 1, hostPort: 80, hostIP: nonsense}]}}

  pod-env:
    no name: {POST: , body: env, set: {spec/containers/0/env/0/name: ""}}
    equals sign: {POST: , body: env, set: {spec/containers/0/env/0/name: "a=b"}}
    starts with digit: {POST: , body: env, set: {metadata/name: digit, spec/containers/0/env/0/name: "1a"}}
    value and source: {POST: , body: env, set: {spec/containers/0/env/0/valueFrom: {fieldRef: {fieldPath: metadata.name}}}}
    no source: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {}}}}
    two sources: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}, resourceFieldRef: {resource: limits.cpu}}}}}
    unknown field: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {fieldPath: metadata.nothing}}}}}
    field of other version: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {apiVersion: v9, fieldPath: metadata.name}}}}}
    no field: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {}}}}}
    all labels: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {fieldPath: metadata.labels}}}}}
    one label: {POST: , body: env, set: {metadata/name: label, spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {fieldPath: "metadata.labels['a']"}}}}}
    bad label: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {fieldRef: {fieldPath: "metadata.labels['a b']"}}}}}
    unknown resource: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {resourceFieldRef: {resource: limits.gpu}}}}}
    no resource: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {resourceFieldRef: {}}}}}
    bad divisor: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: "10"}}}}}
    no map name: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {configMapKeyRef: {key: a}}}}}
    no map key: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {configMapKeyRef: {name: a}}}}}
    bad secret key: {POST: , body: env, set: {spec/containers/0/env/0: {name: A, valueFrom: {secretKeyRef: {name: a, key: "b c"}}}}}
    from nothing: {POST: , body: env, set: {spec/containers/0/envFrom: [{}]}}
    from both: {POST: , body: env, set: {spec/containers/0/envFrom: [{configMapRef: {name: a}, secretRef: {name: b}}]}}
    from without name: {POST: , body: env, set: {spec/containers/0/envFrom: [{configMapRef: {}}]}}
    from bad prefix: {POST: , body: env, set: {spec/containers/0/envFrom: [{prefix: "a=", configMapRef: {name: a}}]}}

  pod-volumes:
    no name: {POST: , body: pod, set: {spec/volumes: [{emptyDir: {}}]}}
    bad name: {POST: , body: pod, set: {spec/volumes: [{name: A_B, emptyDir: {}}]}}
    same name twice: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}, {name: a, emptyDir: {}}]}}
    two sources: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}, hostPath: {path: /a}}]}}
    host path without path: {POST: , body: pod, set: {spec/volumes: [{name: a, hostPath: {}}]}}
    host path upwards: {POST: , body: pod, set: {spec/volumes: [{name: a, hostPath: {path: /a/../b}}]}}
    host path type: {POST: , body: pod, set: {spec/volumes: [{name: a, hostPath: {path: /a, type: Thing}}]}}
    secret without name: {POST: , body: pod, set: {spec/volumes: [{name: a, secret: {}}]}}
    secret mode: {POST: , body: pod, set: {spec/volumes: [{name: a, secret: {secretName: x, defaultMode: 1000}}]}}
    secret item without path: {POST: , body: pod, set: {spec/volumes: [{name: a, secret: {secretName: x, items: [{key: a}]}}]}}
    secret item upwards: {POST: , body: pod, set: {spec/volumes: [{name: a, secret: {secretName: x, items: [{key: a, path: ../b}]}}]}}
    secret item absolute: {POST: , body: pod, set: {spec/volumes: [{name: a, secret: {secretName: x, items: [{key: a, path: /b}]}}]}}
    config map without name: {POST: , body: pod, set: {spec/volumes: [{name: a, configMap: {}}]}}
    claim without name: {POST: , body: pod, set: {spec/volumes: [{name: a, persistentVolumeClaim: {}}]}}
    downward nothing: {POST: , body: pod, set: {spec/volumes: [{name: a, downwardAPI: {items: [{path: a}]}}]}}
    downward unknown: {POST: , body: pod, set: {spec/volumes: [{name: a, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: status.podIP}}]}}]}}
    downward both: {POST: , body: pod, set: {spec/volumes: [{name: a, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.name}, resourceFieldRef: {containerName: c, resource: limits.cpu}}]}}]}}
    downward resource of nobody: {POST: , body: pod, set: {spec/volumes: [{name: a, downwardAPI: {items: [{path: a, resourceFieldRef: {resource: limits.cpu}}]}}]}}
    projected same path: {POST: , body: pod, set: {spec/volumes: [{name: a, projected: {sources: [{secret: {name: x, items: [{key: a, path: b}]}}, {configMap: {name: x, items: [{key: a, path: b}]}}]}}]}}
    projected two in one: {POST: , body: pod, set: {spec/volumes: [{name: a, projected: {sources: [{secret: {name: x}, configMap: {name: x}}]}}]}}
    projected short token: {POST: , body: pod, set: {spec/volumes: [{name: a, projected: {sources: [{serviceAccountToken: {path: t, expirationSeconds: 60}}]}}]}}
    projected token without path: {POST: , body: pod, set: {spec/volumes: [{name: a, projected: {sources: [{serviceAccountToken: {}}]}}]}}
    empty dir negative: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {sizeLimit: "-1"}}]}}
    nfs without path: {POST: , body: pod, set: {spec/volumes: [{name: a, nfs: {server: a}}]}}
    nfs relative: {POST: , body: pod, set: {spec/volumes: [{name: a, nfs: {server: a, path: b}}]}}
    csi without driver: {POST: , body: pod, set: {spec/volumes: [{name: a, csi: {}}]}}
    ephemeral without template: {POST: , body: pod, set: {spec/volumes: [{name: a, iscsi: {}}]}}
    mount of nothing: {POST: , body: pod, set: {spec/containers/0/volumeMounts: [{name: a, mountPath: /a}]}}
    mount without name: {POST: , body: pod, set: {spec/containers/0/volumeMounts: [{mountPath: /a}]}}
    mount without path: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a}]}}
    mounted twice at one path: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a}, {name: a, mountPath: /a}]}}
    sub path upwards: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a, subPath: a/../../b}]}}
    sub path absolute: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a, subPath: /b}]}}
    sub path and expression: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a, subPath: b, subPathExpr: c}]}}
    propagation: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a, mountPropagation: Both}]}}
    bidirectional without privilege: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeMounts: [{name: a, mountPath: /a, mountPropagation: Bidirectional}]}}
    device of nothing: {POST: , body: pod, set: {spec/containers/0/volumeDevices: [{name: a, devicePath: /a}]}}
    device of empty dir: {POST: , body: pod, set: {spec/volumes: [{name: a, emptyDir: {}}], spec/containers/0/volumeDevices: [{name: a, devicePath: /a}]}}

  pod-resources:
    negative: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {cpu: "-1"}}}}
    not a quantity: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {cpu: lots}}}}
    unknown: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {gpu: 1}}}}
    not qualified: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {"a b": 1}}}}
    request above limit: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {cpu: 2}, limits: {cpu: 1}}}}
    extended request without limit: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {example.com/gpu: 1}}}}
    extended request below limit: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {example.com/gpu: 1}, limits: {example.com/gpu: 2}}}}
    extended fraction: {POST: , body: pod, set: {spec/containers/0/resources: {limits: {example.com/gpu: 500m}}}}
    huge pages alone: {POST: , body: pod, set: {spec/containers/0/resources: {limits: {hugepages-2Mi: 2Mi}}}}
    huge pages request above limit: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {cpu: 1, hugepages-2Mi: 4Mi}, limits: {hugepages-2Mi: 2Mi}}}}
    quota name: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {limits.cpu: 1}}}}

  pod-probes:
    no handler: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {}}}
    two handlers: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {exec: {command: [a]}, tcpSocket: {port: 1}}}}
    exec nothing: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {exec: {}}}}
    port zero: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {tcpSocket: {port: 0}}}}
    port name: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {tcpSocket: {port: Not_Good}}}}
    scheme: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {httpGet: {port: 1, scheme: ftp}}}}
    header: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {httpGet: {port: 1, httpHeaders: [{name: "a b", value: c}]}}}}
    negative delay: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: -1}}}
    negative of all: {POST: , body: pod, set: {spec/containers/0/readinessProbe: {tcpSocket: {port: 1}, timeoutSeconds: -1, periodSeconds: -1, successThreshold: -1, failureThreshold: -1}}}
    liveness success: {POST: , body: pod, set: {spec/containers/0/livenessProbe: {tcpSocket: {port: 1}, successThreshold: 2}}}
    startup success: {POST: , body: pod, set: {spec/containers/0/startupProbe: {tcpSocket: {port: 1}, successThreshold: 2}}}
    hook without handler: {POST: , body: pod, set: {spec/containers/0/lifecycle: {preStop: {}}}}
    hook without command: {POST: , body: pod, set: {spec/containers/0/lifecycle: {postStart: {exec: {}}}}}

  pod-security:
    user: {POST: , body: pod, set: {spec/securityContext: {runAsUser: -1}}}
    group: {POST: , body: pod, set: {spec/securityContext: {runAsGroup: -1, fsGroup: -1}}}
    supplemental: {POST: , body: pod, set: {spec/securityContext: {supplementalGroups: [0, -1]}}}
    sysctl name: {POST: , body: pod, set: {spec/securityContext: {sysctls: [{name: "a b", value: c}]}}}
    sysctl twice: {POST: , body: pod, set: {spec/securityContext: {sysctls: [{name: a.b, value: c}, {name: a.b, value: d}]}}}
    change policy: {POST: , body: pod, set: {spec/securityContext: {fsGroup: 1, fsGroupChangePolicy: Sometimes}}}
    seccomp type: {POST: , body: pod, set: {spec/securityContext: {seccompProfile: {type: Other}}}}
    seccomp without file: {POST: , body: pod, set: {spec/securityContext: {seccompProfile: {type: Localhost}}}}
    seccomp needless file: {POST: , body: pod, set: {spec/securityContext: {seccompProfile: {type: RuntimeDefault, localhostProfile: a}}}}
    seccomp without type: {POST: , body: pod, set: {spec/securityContext: {seccompProfile: {}}}}
    container user: {POST: , body: pod, set: {spec/containers/0/securityContext: {runAsUser: -5}}}
    privileged without escalation: {POST: , body: pod, set: {spec/containers/0/securityContext: {privileged: true, allowPrivilegeEscalation: false}}}
    admin without escalation: {POST: , body: pod, set: {spec/containers/0/securityContext: {capabilities: {add: [CAP_SYS_ADMIN]}, allowPrivilegeEscalation: false}}}
    proc mount: {POST: , body: pod, set: {spec/containers/0/securityContext: {procMount: Strange}}}
    shared process namespace of host: {POST: , body: pod, set: {spec/hostPID: true, spec/shareProcessNamespace: true}}
    windows: {POST: , body: pod, set: {spec/securityContext: {windowsOptions: {gmsaCredentialSpecName: Not_Good}}}}

  pod-spec:
    restart policy: {POST: , body: pod, set: {spec/restartPolicy: Sometimes}}
    dns policy: {POST: , body: pod, set: {spec/dnsPolicy: Sometimes}}
    dns none without servers: {POST: , body: pod, set: {spec/dnsPolicy: None}}
    dns bad server: {POST: , body: pod, set: {spec/dnsConfig: {nameservers: [nonsense]}}}
    dns many servers: {POST: , body: pod, set: {spec/dnsConfig: {nameservers: [1.1.1.1, 1.1.1.2, 1.1.1.3, 1.1.1.4]}}}
    dns search: {POST: , body: pod, set: {spec/dnsConfig: {searches: ["not good"]}}}
    dns option: {POST: , body: pod, set: {spec/dnsConfig: {options: [{value: a}]}}}
    deadline zero: {POST: , body: pod, set: {spec/activeDeadlineSeconds: 0}}
    deadline high: {POST: , body: pod, set: {spec/activeDeadlineSeconds: 2147483648}}
    grace negative: {POST: , body: pod, set: {metadata/name: grace, spec/terminationGracePeriodSeconds: -1}}
    node name: {POST: , body: pod, set: {spec/nodeName: Not_Good}}
    host name: {POST: , body: pod, set: {spec/hostname: a.b}}
    sub domain: {POST: , body: pod, set: {spec/subdomain: A}}
    account: {POST: , body: pod, set: {spec/serviceAccountName: nobody}}
    account and its old name: {POST: , body: pod, set: {spec/serviceAccount: default, metadata/name: oldaccount}}
    class: {POST: , body: pod, set: {spec/priorityClassName: nothing}}
    stated priority: {POST: , body: pod, set: {spec/priority: 5}}
    runtime class: {POST: , body: pod, set: {spec/runtimeClassName: nothing}}
    preemption policy: {POST: , body: pod, set: {spec/preemptionPolicy: Sometimes}}
    pull secret without name: {POST: , body: pod, set: {metadata/name: pull, spec/imagePullSecrets: [{}]}}
    gate: {POST: , body: pod, set: {spec/readinessGates: [{conditionType: "a b"}]}}
    alias address: {POST: , body: pod, set: {spec/hostAliases: [{ip: a, hostnames: [b]}]}}
    alias name: {POST: , body: pod, set: {spec/hostAliases: [{ip: 1.2.3.4, hostnames: ["a b"]}]}}
    node selector: {POST: , body: pod, set: {spec/nodeSelector: {"a b": c}}}
    toleration operator: {POST: , body: pod, set: {spec/tolerations: [{key: a, operator: Sometimes}]}}
    toleration of all: {POST: , body: pod, set: {spec/tolerations: [{value: a}]}}
    toleration value: {POST: , body: pod, set: {spec/tolerations: [{key: a, operator: Exists, value: b}]}}
    toleration seconds: {POST: , body: pod, set: {spec/tolerations: [{key: a, operator: Exists, effect: NoSchedule, tolerationSeconds: 1}]}}
    toleration effect: {POST: , body: pod, set: {spec/tolerations: [{key: a, operator: Exists, effect: Sometimes}]}}
    no node terms: {POST: , body: pod, set: {spec/affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}}}}}
    node term operator: {POST: , body: pod, set: {spec/affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Like}]}]}}}}}
    node term values: {POST: , body: pod, set: {spec/affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In}, {key: b, operator: Exists, values: [c]}, {key: c, operator: Gt, values: [a, b]}]}]}}}}}
    node term field: {POST: , body: pod, set: {spec/affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: spec.x, operator: In, values: [a]}]}]}}}}}
    node weight: {POST: , body: pod, set: {spec/affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 101, preference: {matchExpressions: [{key: a, operator: Exists}]}}]}}}}
    pod term without topology: {POST: , body: pod, set: {spec/affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: {matchLabels: {a: b}}}]}}}}
    pod term selector: {POST: , body: pod, set: {spec/affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: a, labelSelector: {matchExpressions: [{key: a, operator: Like}]}}]}}}}
    pod weight: {POST: , body: pod, set: {spec/affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 0, podAffinityTerm: {topologyKey: a, labelSelector: {}}}]}}}}
    spread skew: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{maxSkew: 0, topologyKey: a, whenUnsatisfiable: DoNotSchedule}]}}
    spread nothing: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{}]}}
    spread action: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: Sometimes}]}}
    spread twice: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule}, {maxSkew: 2, topologyKey: a, whenUnsatisfiable: DoNotSchedule}]}}
    many faults at once: {POST: , body: pod, set: {metadata/name: A, metadata/labels: {a: "b c"}, spec/restartPolicy: x, spec/containers/0/name: "", spec/containers/0/image: ""}}

  pod-updates:
    created: {POST: , body: pod, save: {rv: metadata/resourceVersion}}
    again: {POST: , body: pod}
    without version: {PUT: ./web, body: pod, set: {metadata/labels: {a: b}, spec/containers/0/image: "nginx:2"}, keep: [metadata/labels, spec/containers]}
    with old version: {PUT: ./web, body: pod, set: {metadata/resourceVersion: "${rv}", metadata/labels: {a: c}}}
    image: {PATCH: ./web, as: strategic, body: {spec: {containers: [{name: c, image: "nginx:3"}]}}, keep: [spec/containers]}
    empty image: {PATCH: ./web, as: strategic, body: {spec: {containers: [{name: c, image: ""}]}}}
    command: {PATCH: ./web, as: strategic, body: {spec: {containers: [{name: c, command: [a]}]}}}
    more containers: {PATCH: ./web, as: strategic, body: {spec: {containers: [{name: d, image: x}]}}}
    restart policy: {PATCH: ./web, as: merge, body: {spec: {restartPolicy: Never}}}
    node name: {PATCH: ./web, as: merge, body: {spec: {nodeName: n}}}
    deadline: {PATCH: ./web, as: merge, body: {spec: {activeDeadlineSeconds: 100}}, keep: [spec/activeDeadlineSeconds]}
    shorter deadline: {PATCH: ./web, as: merge, body: {spec: {activeDeadlineSeconds: 50}}, keep: [spec/activeDeadlineSeconds]}
    longer deadline: {PATCH: ./web, as: merge, body: {spec: {activeDeadlineSeconds: 200}}}
    no deadline: {PATCH: ./web, as: merge, body: {spec: {activeDeadlineSeconds: null}}}
    negative deadline: {PATCH: ./web, as: merge, body: {spec: {activeDeadlineSeconds: -1}}}
    more tolerations: {PATCH: ./web, as: json, body: [{op: add, path: /spec/tolerations/-, value: {key: a, operator: Exists}}], keep: [spec/tolerations]}
    fewer tolerations: {PATCH: ./web, as: json, body: [{op: remove, path: /spec/tolerations/0}]}
    status by main: {PATCH: ./web, as: merge, body: {status: {phase: Running}}, keep: [status]}
    status: {PATCH: ./web/status, as: merge, body: {status: {phase: Running, podIP: 1.2.3.4}}, keep: [status]}
    address that is a name: {PATCH: ./web/status, as: merge, body: {status: {podIP: web, podIPs: [{ip: web}]}}}
    address with a zone: {PATCH: ./web/status, as: merge, body: {status: {podIP: "fe80::1%eth0", podIPs: [{ip: "fe80::1%eth0"}]}}}
    host address that is a name: {PATCH: ./web/status, as: merge, body: {status: {hostIP: a, hostIPs: [{ip: a}]}}}
    becomes a mirror: {PATCH: ./web/status, as: merge, body: {metadata: {annotations: {kubernetes.io/config.mirror: a}}}}
    spec by status: {PATCH: ./web/status, as: merge, body: {spec: {restartPolicy: Never}}, keep: [spec/restartPolicy]}
    other name: {PUT: ./web, body: pod, set: {metadata/name: other}}
    other namespace: {PUT: ./web, body: pod, set: {metadata/namespace: other}}
    no name: {PUT: ./web, body: pod, drop: [metadata/name]}
    absent: {PUT: ./absent, body: pod, set: {metadata/name: absent}}
    uid: {PUT: ./web, body: pod, set: {metadata/uid: other, spec/containers/0/image: "nginx:3"}}
    patched uid: {PATCH: ./web, as: merge, body: {metadata: {uid: other}}}
    patched name: {PATCH: ./web, as: merge, body: {metadata: {name: other}}}
    patched namespace: {PATCH: ./web, as: merge, body: {metadata: {namespace: other}}}
    patched kind: {PATCH: ./web, as: merge, body: {kind: Service}}
    patched version: {PATCH: ./web, as: merge, body: {apiVersion: v2}}
    creation time: {PATCH: ./web, as: merge, body: {metadata: {creationTimestamp: "2001-01-01T00:00:00Z"}}, keep: [metadata/name]}
    deletion time: {PATCH: ./web, as: merge, body: {metadata: {deletionTimestamp: "2001-01-01T00:00:00Z"}}, keep: [metadata/name, metadata/deletionTimestamp]}
    generation: {PATCH: ./web, as: merge, body: {metadata: {generation: 7}}, keep: [metadata/generation]}

  pod-ephemeral:
    created: {POST: , body: pod, set: {spec/volumes: [{name: v, emptyDir: {}}]}}
    defaults: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: e, image: x, targetContainerName: c}]}}, keep: [spec/ephemeralContainers]}
    read: {GET: ./web/ephemeralcontainers, keep: [kind, spec/ephemeralContainers]}
    second: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: f, image: "x:1", stdin: true, tty: true}]}}, keep: [spec/ephemeralContainers]}
    by main: {PATCH: ./web, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x}]}}}
    changed: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: e, image: y}]}}}
    removed: {PATCH: ./web/ephemeralcontainers, as: merge, body: {spec: {ephemeralContainers: null}}}
    name of a container: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: c, image: x}]}}}
    no name: {PATCH: ./web/ephemeralcontainers, as: json, body: [{op: add, path: /spec/ephemeralContainers/-, value: {image: x}}]}
    unknown target: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, targetContainerName: z}]}}}
    ephemeral target: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, targetContainerName: e}]}}}
    ports: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, ports: [{containerPort: 80}]}]}}}
    resources: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, resources: {requests: {cpu: 1}}}]}}}
    probes: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, livenessProbe: {exec: {command: [a]}}, readinessProbe: {exec: {command: [a]}}, startupProbe: {exec: {command: [a]}}}]}}}
    hooks: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, lifecycle: {preStop: {exec: {command: [a]}}}}]}}}
    resize policy: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]}]}}}
    sub path: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, volumeMounts: [{name: v, mountPath: /v, subPath: a}]}]}}}
    sub path expression: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: g, image: x, volumeMounts: [{name: v, mountPath: /v, subPathExpr: a}]}]}}}
    mount: {PATCH: ./web/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: h, image: x, volumeMounts: [{name: v, mountPath: /v}]}]}}, keep: [spec/ephemeralContainers/0/volumeMounts]}
    of a static pod: {POST: , body: pod, set: {metadata/name: static, metadata/annotations: {kubernetes.io/config.mirror: a}, spec/nodeName: n}}
    added to a static pod: {PATCH: ./static/ephemeralcontainers, as: strategic, body: {spec: {ephemeralContainers: [{name: e, image: x}]}}}

  pod-host-names:
    override: {POST: , body: pod, set: {metadata/name: p1, spec/hostnameOverride: my.host.example}}
    override upper: {POST: , body: pod, set: {metadata/name: p2, spec/hostnameOverride: My}}
    override long: {POST: , body: pod, set: {metadata/name: p3, spec/hostnameOverride: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
    override long with dots: {POST: , body: pod, set: {metadata/name: p4, spec/hostnameOverride: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
    override empty: {POST: , body: pod, set: {metadata/name: p5, spec/hostnameOverride: ''}}
    override and fqdn: {POST: , body: pod, set: {metadata/name: p6, spec/hostnameOverride: a, spec/setHostnameAsFQDN: true}}
    override and host network: {POST: , body: pod, set: {metadata/name: p7, spec/hostnameOverride: a, spec/hostNetwork: true}}

  pod-env-files:
    file env: {POST: , body: pod, set: {metadata/name: p1, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A}}}]}}
    file env optional: {POST: , body: pod, set: {metadata/name: p2, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A, optional: true}}}]}}
    file env empty: {POST: , body: pod, set: {metadata/name: p3, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {}}}]}}
    file env unknown volume: {POST: , body: pod, set: {metadata/name: p4, spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A}}}]}}
    file env config map: {POST: , body: pod, set: {metadata/name: p5, spec/volumes: [{name: v, configMap: {name: x}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A}}}]}}
    file env path up: {POST: , body: pod, set: {metadata/name: p6, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: ../a.env, key: A}}}]}}
    file env path absolute: {POST: , body: pod, set: {metadata/name: p7, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: /a.env, key: A}}}]}}
    file env key: {POST: , body: pod, set: {metadata/name: p8, spec/volumes: [{name: v, emptyDir: {}}], spec/containers/0/env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: 1 A=}}}]}}
    file env in init: {POST: , body: pod, set: {metadata/name: p9, spec/volumes: [{name: v, emptyDir: {}}], spec/initContainers: [{name: i, image: 'x:1', env: [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a.env, key: A}}}]}]}}

  pod-restart-rules:
    policy: {POST: , body: pod, set: {metadata/name: p1, spec/containers/0/restartPolicy: Never}}
    policy empty: {POST: , body: pod, set: {metadata/name: p2, spec/containers/0/restartPolicy: ''}}
    init never: {POST: , body: pod, set: {metadata/name: p3, spec/initContainers: [{name: i, image: 'x:1', restartPolicy: Never}]}}
    init never with probe: {POST: , body: pod, set: {metadata/name: p4, spec/initContainers: [{name: i, image: 'x:1', restartPolicy: Never, livenessProbe: {exec: {command: [a]}}}]}}
    rules: {POST: , body: pod, set: {metadata/name: p5, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}}
    rules without policy: {POST: , body: pod, set: {metadata/name: p6, spec/containers/0/restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}}
    rules no action: {POST: , body: pod, set: {metadata/name: p7, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{exitCodes: {operator: In, values: [42]}}]}}
    rules wrong action: {POST: , body: pod, set: {metadata/name: p8, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Stop, exitCodes: {operator: In, values: [42]}}]}}
    rules no codes: {POST: , body: pod, set: {metadata/name: p9, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Restart}]}}
    rules wrong operator: {POST: , body: pod, set: {metadata/name: p10, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Restart, exitCodes: {operator: Between, values: [42]}}]}}
    rules no values: {POST: , body: pod, set: {metadata/name: p11, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: []}}]}}
    rules value out of range: {POST: , body: pod, set: {metadata/name: p12, spec/containers/0/restartPolicy: Never, spec/containers/0/restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [-1, 256, 0, 5, 5]}}]}}
    rules of a sidecar: {POST: , body: pod, set: {metadata/name: p13, spec/initContainers: [{name: i, image: 'x:1', restartPolicy: Always, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}]}}
    rules of an init container: {POST: , body: pod, set: {metadata/name: p14, spec/initContainers: [{name: i, image: 'x:1', restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}]}}
    rules of an init container without policy: {POST: , body: pod, set: {metadata/name: p15, spec/initContainers: [{name: i, image: 'x:1', restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}]}}

  pod-node-features:
    grpc: {POST: , body: pod, set: {metadata/name: p1, spec/containers/0/livenessProbe: {grpc: {port: 5}}}}
    grpc no port: {POST: , body: pod, set: {metadata/name: p2, spec/containers/0/livenessProbe: {grpc: {}}}}
    grpc high port: {POST: , body: pod, set: {metadata/name: p3, spec/containers/0/livenessProbe: {grpc: {port: 70000}}}}
    grpc service: {POST: , body: pod, set: {metadata/name: p4, spec/containers/0/livenessProbe: {grpc: {port: 5, service: abc}}}}
    image volume: {POST: , body: pod, set: {metadata/name: p5, spec/volumes: [{name: v, image: {reference: busybox}}], spec/containers/0/volumeMounts: [{name: v, mountPath: /v}]}}
    image volume sub path: {POST: , body: pod, set: {metadata/name: p6, spec/volumes: [{name: v, image: {reference: busybox, pullPolicy: Always}}], spec/containers/0/volumeMounts: [{name: v, mountPath: /v, subPath: a}]}}
    image volume policy: {POST: , body: pod, set: {metadata/name: p7, spec/volumes: [{name: v, image: {reference: busybox, pullPolicy: Sometimes}}]}}
    image volume writable: {POST: , body: pod, set: {metadata/name: p8, spec/volumes: [{name: v, image: {reference: busybox}}], spec/containers/0/volumeMounts: [{name: v, mountPath: /v, readOnly: false, subPathExpr: a}]}}
    image volume empty: {POST: , body: pod, set: {metadata/name: p9, spec/volumes: [{name: v, image: {}}]}}
    host users: {POST: , body: pod, set: {metadata/name: p10, spec/hostUsers: false}}
    host users network: {POST: , body: pod, set: {metadata/name: p11, spec/hostUsers: false, spec/hostNetwork: true}}
    host users pid: {POST: , body: pod, set: {metadata/name: p12, spec/hostUsers: false, spec/hostPID: true}}
    host users ipc: {POST: , body: pod, set: {metadata/name: p13, spec/hostUsers: false, spec/hostIPC: true}}

  pod-subresources:
    created: {POST: , body: pod, save: {uid: metadata/uid}}
    binding without target: {POST: ./web/binding, body: binding, drop: [target]}
    binding to nothing: {POST: ./web/binding, body: binding, set: {target/name: ""}}
    binding to a service: {POST: ./web/binding, body: binding, set: {target/kind: Service}}
    binding of absent: {POST: ./absent/binding, body: binding, set: {metadata/name: absent}}
    binding other name: {POST: ./web/binding, body: binding, set: {metadata/name: other}}
    binding dry: {POST: "./web/binding?dryRun=All", body: binding}
    binding: {POST: ./web/binding, body: binding}
    bound: {GET: ./web, keep: [spec/nodeName, status/conditions]}
    binding again: {POST: ./web/binding, body: binding}
    binding elsewhere: {POST: "/api/v1/namespaces/${ns}/bindings", body: binding, set: {target/name: n2}}
    eviction of absent: {POST: ./absent/eviction, body: {apiVersion: policy/v1beta1, kind: Eviction, metadata: {name: absent}}}
    log of unknown container: {GET: "./web/log?container=x"}
    exec without command: {POST: ./web/exec}
    no such subresource: {GET: ./web/nothing}
    scale of a pod: {GET: ./web/scale}
    status of absent: {GET: ./absent/status}
    status: {GET: ./web/status, keep: [kind, metadata/name]}
    deleted gracefully: {DELETE: ./web, keep: [metadata/deletionGracePeriodSeconds, kind]}
    deleted sooner: {DELETE: "./web?gracePeriodSeconds=5", keep: [metadata/deletionGracePeriodSeconds, kind]}
    deleted later: {DELETE: "./web?gracePeriodSeconds=500", keep: [metadata/deletionGracePeriodSeconds, kind]}
    deleted now: {DELETE: ./web, body: {kind: DeleteOptions, apiVersion: v1, gracePeriodSeconds: 0}, keep: [metadata/deletionGracePeriodSeconds, kind]}
    gone: {GET: ./web}
  pod-features-of-runtimes:
    unmasked: {POST: , body: pod, set: {spec/containers/0/securityContext: {procMount: Unmasked}}}
    unmasked with host users: {POST: , body: pod, set: {spec/hostUsers: true, spec/containers/0/securityContext: {procMount: Unmasked}}}
    unmasked in a user namespace: {POST: , body: pod, set: {metadata/name: users, spec/hostUsers: false, spec/containers/0/securityContext: {procMount: Unmasked}}}
    device in a user namespace:
      POST:
      body: pod
      set:
        spec/hostUsers: false
        spec/volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]
        spec/initContainers: [{name: i, image: i, volumeDevices: [{name: v, devicePath: /d}]}]
    recursive mounts:
      POST:
      body: pod
      set:
        spec/volumes: [{name: v}]
        spec/containers/0/volumeMounts:
          - {name: v, mountPath: /a, recursiveReadOnly: Enabled}
          - {name: v, mountPath: /b, readOnly: true, recursiveReadOnly: IfPossible, mountPropagation: HostToContainer}
          - {name: v, mountPath: /c, recursiveReadOnly: Always}
          - {name: v, mountPath: /d, recursiveReadOnly: Disabled}
          - {name: v, mountPath: /e, readOnly: true, recursiveReadOnly: Enabled, mountPropagation: None}
    policy of groups: {POST: , body: pod, set: {spec/securityContext: {supplementalGroupsPolicy: Loose}}}
