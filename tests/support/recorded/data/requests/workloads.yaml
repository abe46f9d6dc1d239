# Deployments and what else makes pods; autoscalers; disruption budgets; scale.
at: /apis/apps/v1/namespaces/${ns}/deployments
objects:
  deployment: &deployment
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web}
    spec:
      selector: {matchLabels: {app: web}}
      template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: "nginx:1"}]}}
  replicaset: {<<: *deployment, kind: ReplicaSet}
  daemonset: {<<: *deployment, kind: DaemonSet}
  statefulset:
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: db}
    spec:
      serviceName: db
      selector: {matchLabels: {app: db}}
      template: {metadata: {labels: {app: db}}, spec: {containers: [{name: c, image: "nginx:1"}]}}
      volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
  controller:
    apiVersion: v1
    kind: ReplicationController
    metadata: {name: web}
    spec:
      selector: {app: web}
      template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: "nginx:1"}]}}
  job:
    apiVersion: batch/v1
    kind: Job
    metadata: {name: once}
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: "busybox:1"}]}}}
  autoscaler:
    apiVersion: autoscaling/v1
    kind: HorizontalPodAutoscaler
    metadata: {name: web}
    spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 3, targetCPUUtilizationPercentage: 80}
  budget:
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: web}
    spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
  scale: {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: web}, spec: {replicas: 3}}
  revision: {apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: web}, revision: 1, data: {a: b}}
scenarios:
  deployments:
    created: {POST: , body: deployment}
    again: {POST: , body: deployment}
    recreate: {POST: , body: deployment, set: {metadata/name: recreate, spec/strategy: {type: Recreate}}}
    no selector: {POST: , body: deployment, set: {metadata/name: x}, drop: [spec/selector]}
    empty selector: {POST: , body: deployment, set: {metadata/name: x, spec/selector: {}}}
    selector of others: {POST: , body: deployment, set: {metadata/name: x, spec/selector: {matchLabels: {app: other}}}}
    selector operator: {POST: , body: deployment, set: {metadata/name: x, spec/selector: {matchExpressions: [{key: app, operator: Like}]}}}
    no template: {POST: , body: deployment, set: {metadata/name: x}, drop: [spec/template]}
    no containers: {POST: , body: deployment, set: {metadata/name: x, spec/template/spec/containers: []}}
    replicas: {POST: , body: deployment, set: {metadata/name: x, spec/replicas: -1}}
    replicas text: {POST: , body: deployment, set: {metadata/name: x, spec/replicas: "3"}}
    replicas fraction: {POST: , body: deployment, set: {metadata/name: x, spec/replicas: 1.5}}
    ready seconds: {POST: , body: deployment, set: {metadata/name: x, spec/minReadySeconds: -1}}
    history: {POST: , body: deployment, set: {metadata/name: x, spec/revisionHistoryLimit: -1}}
    deadline: {POST: , body: deployment, set: {metadata/name: x, spec/progressDeadlineSeconds: 0}}
    deadline below ready seconds: {POST: , body: deployment, set: {metadata/name: x, spec/minReadySeconds: 10, spec/progressDeadlineSeconds: 5}}
    strategy: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {type: Slow}}}
    recreate with figures: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {type: Recreate, rollingUpdate: {maxSurge: 1}}}}
    both zero: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 0}}}}
    surge: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {rollingUpdate: {maxSurge: -1}}}}
    percent: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {rollingUpdate: {maxUnavailable: "150%"}}}}
    not a percent: {POST: , body: deployment, set: {metadata/name: x, spec/strategy: {rollingUpdate: {maxUnavailable: lots}}}}
    restart policy: {POST: , body: deployment, set: {metadata/name: x, spec/template/spec/restartPolicy: Never}}
    active deadline: {POST: , body: deployment, set: {metadata/name: x, spec/template/spec/activeDeadlineSeconds: 5}}
    template label: {POST: , body: deployment, set: {metadata/name: x, spec/template/metadata/labels/b: "c d"}}
    template annotation: {POST: , body: deployment, set: {metadata/name: x, spec/template/metadata/annotations: {"a b": c}}}
    changed selector: {PATCH: ./web, as: merge, body: {spec: {selector: {matchLabels: {app: other}}, template: {metadata: {labels: {app: other}}}}}}
    changed image: {PATCH: ./web, as: strategic, body: {spec: {template: {spec: {containers: [{name: c, image: "nginx:2"}]}}}}, keep: [metadata/generation, spec/template/spec/containers/0/image]}
    changed label: {PATCH: ./web, as: merge, body: {metadata: {labels: {a: b}}}, keep: [metadata/generation]}
    scale shown: {GET: ./web/scale}
    scaled: {PUT: ./web/scale, body: scale}
    scaled by patch: {PATCH: ./web/scale, as: merge, body: {spec: {replicas: 5}}}
    scaled below zero: {PUT: ./web/scale, body: scale, set: {spec/replicas: -1}}
    scaled by patch below zero: {PATCH: ./web/scale, as: merge, body: {spec: {replicas: -1}}}
    scale of absent: {GET: ./absent/scale}
    scaled with other name: {PUT: ./web/scale, body: scale, set: {metadata/name: other}}
    scaled with old version: {PUT: ./web/scale, body: scale, set: {metadata/resourceVersion: "1"}}
    scaled by something else: {PUT: ./web/scale, body: deployment}
    status: {PATCH: ./web/status, as: merge, body: {status: {replicas: 5, readyReplicas: 4}}, keep: [status, spec/replicas]}
    negative status: {PATCH: ./web/status, as: merge, body: {status: {replicas: -1}}}
    more ready than there: {PATCH: ./web/status, as: merge, body: {status: {replicas: 1, readyReplicas: 4, availableReplicas: 4, updatedReplicas: 3}}}
    deleted: {DELETE: ./web}
    gone: {DELETE: ./web}

  replica-sets:
    at: /apis/apps/v1/namespaces/${ns}/replicasets
    created: {POST: , body: replicaset}
    no selector: {POST: , body: replicaset, set: {metadata/name: x}, drop: [spec/selector]}
    selector of others: {POST: , body: replicaset, set: {metadata/name: x, spec/selector: {matchLabels: {app: other}}}}
    negative: {POST: , body: replicaset, set: {metadata/name: x, spec/replicas: -1, spec/minReadySeconds: -1}}
    restart policy: {POST: , body: replicaset, set: {metadata/name: x, spec/template/spec/restartPolicy: OnFailure}}
    no template: {POST: , body: replicaset, set: {metadata/name: x}, drop: [spec/template]}
    changed selector: {PATCH: ./web, as: merge, body: {spec: {selector: {matchLabels: {app: other}}, template: {metadata: {labels: {app: other}}}}}}
    negative status: {PATCH: ./web/status, as: merge, body: {status: {replicas: -1}}}

  daemon-sets:
    at: /apis/apps/v1/namespaces/${ns}/daemonsets
    created: {POST: , body: daemonset}
    selector of others: {POST: , body: daemonset, set: {metadata/name: x, spec/selector: {matchLabels: {app: other}}}}
    empty selector: {POST: , body: daemonset, set: {metadata/name: x, spec/selector: {}}}
    restart policy: {POST: , body: daemonset, set: {metadata/name: x, spec/template/spec/restartPolicy: OnFailure}}
    strategy: {POST: , body: daemonset, set: {metadata/name: x, spec/updateStrategy: {type: Recreate}}}
    zero unavailable: {POST: , body: daemonset, set: {metadata/name: x, spec/updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0}}}}
    on delete: {POST: , body: daemonset, set: {metadata/name: ondelete, spec/updateStrategy: {type: OnDelete}}}
    history: {POST: , body: daemonset, set: {metadata/name: x, spec/revisionHistoryLimit: -1}}
    changed selector: {PATCH: ./web, as: merge, body: {spec: {selector: {matchLabels: {app: other}}, template: {metadata: {labels: {app: other}}}}}}

  stateful-sets:
    at: /apis/apps/v1/namespaces/${ns}/statefulsets
    created: {POST: , body: statefulset}
    pod management: {POST: , body: statefulset, set: {metadata/name: x, spec/podManagementPolicy: Wild}}
    strategy: {POST: , body: statefulset, set: {metadata/name: x, spec/updateStrategy: {type: Wild}}}
    on delete with partition: {POST: , body: statefulset, set: {metadata/name: x, spec/updateStrategy: {type: OnDelete, rollingUpdate: {partition: 1}}}}
    negative partition: {POST: , body: statefulset, set: {metadata/name: x, spec/updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: -1}}}}
    negative: {POST: , body: statefulset, set: {metadata/name: x, spec/replicas: -1}}
    no selector: {POST: , body: statefulset, set: {metadata/name: x}, drop: [spec/selector]}
    restart policy: {POST: , body: statefulset, set: {metadata/name: x, spec/template/spec/restartPolicy: Never}}
    changed service: {PATCH: ./db, as: merge, body: {spec: {serviceName: other}}}
    changed claims: {PATCH: ./db, as: merge, body: {spec: {volumeClaimTemplates: []}}}
    changed replicas: {PATCH: ./db, as: merge, body: {spec: {replicas: 3}}, keep: [spec/replicas, metadata/generation]}

  replication-controllers:
    at: /api/v1/namespaces/${ns}/replicationcontrollers
    created: {POST: , body: controller}
    selector from template: {POST: , body: controller, set: {metadata/name: implied}, drop: [spec/selector]}
    selector of others: {POST: , body: controller, set: {metadata/name: x, spec/selector: {app: other}}}
    negative: {POST: , body: controller, set: {metadata/name: x, spec/replicas: -1}}
    no template: {POST: , body: controller, set: {metadata/name: x}, drop: [spec/template]}
    restart policy: {POST: , body: controller, set: {metadata/name: x, spec/template/spec/restartPolicy: Never}}
    scale: {GET: ./web/scale}

  jobs:
    at: /apis/batch/v1/namespaces/${ns}/jobs
    created: {POST: , body: job, keep: [spec/parallelism, spec/completions, spec/backoffLimit, spec/template/spec/restartPolicy, spec/ttlSecondsAfterFinished]}
    always: {POST: , body: job, set: {metadata/name: x, spec/template/spec/restartPolicy: Always}}
    no policy: {POST: , body: job, set: {metadata/name: x}, drop: [spec/template/spec/restartPolicy]}
    negative: {POST: , body: job, set: {metadata/name: x, spec/parallelism: -1, spec/completions: -1, spec/backoffLimit: -1, spec/activeDeadlineSeconds: -1, spec/ttlSecondsAfterFinished: -1}}
    own selector: {POST: , body: job, set: {metadata/name: x, spec/selector: {matchLabels: {a: b}}}}
    manual selector: {POST: , body: job, set: {metadata/name: manual, spec/manualSelector: true, spec/selector: {matchLabels: {a: b}}, spec/template/metadata: {labels: {a: b}}}, keep: [spec/selector, spec/template/metadata/labels]}
    manual selector of others: {POST: , body: job, set: {metadata/name: x, spec/manualSelector: true, spec/selector: {matchLabels: {a: b}}}}
    no template: {POST: , body: job, set: {metadata/name: x}, drop: [spec/template]}
    more completions: {PATCH: ./once, as: merge, body: {spec: {completions: 5}}}
    other template: {PATCH: ./once, as: merge, body: {spec: {template: {spec: {restartPolicy: OnFailure}}}}}
    parallelism: {PATCH: ./once, as: merge, body: {spec: {parallelism: 2}}, keep: [spec/parallelism]}
    deleted orphaning: {DELETE: ./once}
    waits for collector: {GET: ./once, keep: [metadata/finalizers, metadata/deletionGracePeriodSeconds]}

  autoscalers:
    at: /apis/autoscaling/v1/namespaces/${ns}/horizontalpodautoscalers
    created: {POST: , body: autoscaler}
    no maximum: {POST: , body: autoscaler, set: {metadata/name: x}, drop: [spec/maxReplicas]}
    minimum above maximum: {POST: , body: autoscaler, set: {metadata/name: x, spec/minReplicas: 5}}
    minimum zero: {POST: , body: autoscaler, set: {metadata/name: x, spec/minReplicas: 0}}
    no target: {POST: , body: autoscaler, set: {metadata/name: x}, drop: [spec/scaleTargetRef]}
    target without kind: {POST: , body: autoscaler, set: {metadata/name: x}, drop: [spec/scaleTargetRef/kind]}
    percentage: {POST: , body: autoscaler, set: {metadata/name: x, spec/targetCPUUtilizationPercentage: 0}}

  budgets:
    at: /apis/policy/v1/namespaces/${ns}/poddisruptionbudgets
    created: {POST: , body: budget}
    both: {POST: , body: budget, set: {metadata/name: x, spec/maxUnavailable: 1}}
    negative: {POST: , body: budget, set: {metadata/name: x, spec/minAvailable: -1}}
    percent: {POST: , body: budget, set: {metadata/name: x, spec/minAvailable: "101%"}}
    not a percent: {POST: , body: budget, set: {metadata/name: x, spec/minAvailable: many}}
    selector: {POST: , body: budget, set: {metadata/name: x, spec/selector: {matchExpressions: [{key: a, operator: In}]}}}
    unavailable: {POST: , body: budget, set: {metadata/name: unavailable, spec: {maxUnavailable: "50%", selector: {}}}}
    changed: {PATCH: ./web, as: merge, body: {spec: {minAvailable: 2}}, keep: [spec]}
    pod: {POST: "/api/v1/namespaces/${ns}/pods", body: {metadata: {name: web, labels: {app: web}}, spec: {nodeName: n, containers: [{name: c, image: x}]}}, keep: [metadata/name]}
    pod runs: {PATCH: "/api/v1/namespaces/${ns}/pods/web/status", as: merge, body: {status: {phase: Running}}, keep: [status/phase]}
    eviction with other name: {POST: "/api/v1/namespaces/${ns}/pods/web/eviction", body: {apiVersion: policy/v1, kind: Eviction, metadata: {name: other}}}
    eviction: {POST: "/api/v1/namespaces/${ns}/pods/web/eviction", body: {apiVersion: policy/v1, kind: Eviction, metadata: {name: web}}}
    pod without budget: {POST: "/api/v1/namespaces/${ns}/pods", body: {metadata: {name: free}, spec: {nodeName: n, containers: [{name: c, image: x}]}}, keep: [metadata/name]}

  revisions:
    at: /apis/apps/v1/namespaces/${ns}/controllerrevisions
    created: {POST: , body: revision}
    without data: {POST: , body: revision, set: {metadata/name: x}, drop: [data]}
    negative: {POST: , body: revision, set: {metadata/name: x, revision: -1}}
    changed: {PATCH: ./web, as: merge, body: {data: {a: c}}}
    next: {PATCH: ./web, as: merge, body: {revision: 2}, keep: [revision]}
