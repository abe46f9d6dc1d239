# Sequences of writes and their watch events: deletions in each state, subresources, applied lists, owner references.
at: /api/v1/namespaces/${ns}/pods
objects:
  pod: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {automountServiceAccountToken: false, containers: [{name: c, image: i}]}}
  map: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {k: v}}
  eviction: {apiVersion: policy/v1, kind: Eviction, metadata: {name: a}}
  widget: {apiVersion: example.com/v1, kind: Widget, metadata: {name: a}, spec: {replicas: 1}}
  deployment:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: a}
    spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}
scenarios:
  pods-deleted-at-once:
    without node: {POST: , body: pod, keep: [kind]}
    dry run: {DELETE: "./a?dryRun=All", keep: [metadata]}
    deleted: {DELETE: ./a, keep: [metadata]}
    running: {POST: , body: pod, set: {spec/nodeName: n}, keep: [kind]}
    forced: {DELETE: "./a?gracePeriodSeconds=0", keep: [metadata]}
    to end: {POST: , body: pod, set: {spec/nodeName: n}, keep: [kind]}
    ended: {PATCH: ./a/status, as: merge, body: {status: {phase: Succeeded}}, keep: [kind]}
    deleted after its end: {DELETE: ./a, keep: [metadata]}
    without grace: {POST: , body: pod, set: {spec/nodeName: n, spec/terminationGracePeriodSeconds: 0}, keep: [kind]}
    deleted without grace: {DELETE: ./a, keep: [metadata]}
    one of many: {POST: , body: pod, keep: [kind]}
    all: {DELETE: , keep: [items/0/metadata]}
  pods-deleted-slowly:
    created: {POST: , body: pod, set: {spec/nodeName: n}, keep: [kind]}
    deleted: {DELETE: "./a?gracePeriodSeconds=600", keep: [metadata]}
    again: {DELETE: ./a, keep: [metadata]}
    longer: {DELETE: "./a?gracePeriodSeconds=900", keep: [metadata]}
    other policy: {DELETE: "./a?propagationPolicy=Foreground", keep: [metadata]}
    shorter: {DELETE: "./a?gracePeriodSeconds=300", keep: [metadata]}
    ended: {PATCH: ./a/status, as: merge, body: {status: {phase: Failed}}, keep: [kind]}
    again after its end: {DELETE: ./a, keep: [metadata]}
    by the kubelet: {DELETE: "./a?gracePeriodSeconds=0", keep: [metadata]}
  pods-with-finalizers:
    created: {POST: , body: pod, set: {spec/nodeName: n, metadata/finalizers: [example.com/a]}, keep: [kind]}
    deleted: {DELETE: ./a, keep: [metadata]}
    by the kubelet: {DELETE: "./a?gracePeriodSeconds=0", keep: [metadata]}
    again: {DELETE: ./a, keep: [metadata]}
    released: {PATCH: ./a, as: merge, body: {metadata: {finalizers: null}}, keep: [metadata]}
    second: {POST: , body: pod, set: {spec/nodeName: n, metadata/finalizers: [example.com/a]}, keep: [kind]}
    second deleted: {DELETE: ./a, keep: [metadata]}
    released early: {PATCH: ./a, as: merge, body: {metadata: {finalizers: null}}, keep: [metadata]}
    forced in the foreground: {DELETE: "./a?gracePeriodSeconds=0&propagationPolicy=Foreground", keep: [metadata]}
    in the background: {DELETE: "./a?propagationPolicy=Background", keep: [metadata]}
  changes-of-evictions:
    without node: {POST: , body: pod, keep: [kind]}
    dry run: {POST: "./a/eviction?dryRun=All", body: eviction}
    evicted at once: {POST: ./a/eviction, body: eviction}
    created: {POST: , body: pod, set: {metadata/labels: {a: b}}, keep: [kind]}
    bound: {POST: ./a/binding, body: {metadata: {name: a}, target: {name: n}}}
    running: {PATCH: ./a/status, as: merge, body: {status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}, keep: [kind]}
    budget: {POST: "/apis/policy/v1/namespaces/${ns}/poddisruptionbudgets", body: {metadata: {name: a}, spec: {selector: {}, minAvailable: 0}}, keep: [kind]}
    allowed:
      PATCH: "/apis/policy/v1/namespaces/${ns}/poddisruptionbudgets/a/status"
      as: merge
      body: {status: {observedGeneration: 1, disruptionsAllowed: 1, currentHealthy: 1, expectedPods: 1}}
      keep: [kind]
    evicted: {POST: ./a/eviction, body: eviction, set: {apiVersion: policy/v1beta1}}
    again: {POST: ./a/eviction, body: eviction}
    forced: {POST: ./a/eviction, body: eviction, set: {deleteOptions: {gracePeriodSeconds: 0}}}
  changes-of-maps:
    at: /api/v1/namespaces/${ns}/configmaps
    created: {POST: , body: map}
    same: {PUT: ./a, body: map}
    empty patch: {PATCH: ./a, as: strategic, body: {}}
    applied: {PATCH: "./a?fieldManager=one", as: apply, body: map}
    applied again: {PATCH: "./a?fieldManager=one", as: apply, body: map}
    dry run: {PATCH: "./a?dryRun=All", as: merge, body: {data: {k: w}}}
    orphaned: {DELETE: "./a?propagationPolicy=Orphan"}
    in the foreground: {DELETE: "./a?propagationPolicy=Foreground"}
    in the background: {DELETE: "./a?propagationPolicy=Background"}
    held: {POST: , body: map, set: {metadata/finalizers: [orphan, example.com/a]}}
    orphaned again: {DELETE: "./a?propagationPolicy=Orphan"}
    released with a change: {PUT: ./a, body: map, set: {data/k: w}}
  changes-of-deployments:
    at: /apis/apps/v1/namespaces/${ns}/deployments
    created: {POST: , body: deployment, keep: [kind]}
    scaled: {PATCH: ./a/scale, as: merge, body: {spec: {replicas: 2}}}
    same scale: {PATCH: ./a/scale, as: merge, body: {spec: {replicas: 2}}}
    status: {PATCH: ./a/status, as: merge, body: {status: {replicas: 2}}, keep: [kind]}
    status at the object: {PATCH: ./a, as: merge, body: {status: {replicas: 3}}, keep: [kind]}
    spec at the status: {PATCH: ./a/status, as: merge, body: {spec: {replicas: 3}}, keep: [kind]}
    in the foreground: {DELETE: "./a?propagationPolicy=Foreground", keep: [metadata]}
    released: {PATCH: ./a, as: json, body: [{op: remove, path: /metadata/finalizers}], keep: [metadata]}
  changes-of-namespaces:
    at: /api/v1/namespaces
    created: {POST: , body: {metadata: {name: short-lived, finalizers: [example.com/a]}}}
    deleted: {DELETE: ./short-lived, keep: [status]}
    again: {DELETE: ./short-lived, keep: [status]}
    released: {PATCH: ./short-lived, as: merge, body: {metadata: {finalizers: null}}, keep: [status]}
    finalized: {PUT: ./short-lived/finalize, body: {metadata: {name: short-lived}}, keep: [status]}
    gone: {GET: ./short-lived, keep: [status]}
  changes-of-custom-resources:
    at: /apis/example.com/v1/namespaces/${ns}/widgets
    defined:
      POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
      keep: [kind]
      body:
        metadata: {name: widgets.example.com}
        spec:
          group: example.com
          scope: Namespaced
          names: {kind: Widget, plural: widgets}
          versions:
            - name: v1
              served: true
              storage: true
              subresources: {status: {}, scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}
              schema:
                openAPIV3Schema:
                  type: object
                  properties:
                    status: {type: object, x-kubernetes-preserve-unknown-fields: true}
                    spec:
                      type: object
                      properties:
                        replicas: {type: integer}
                        tags: {type: array, items: {type: string}, x-kubernetes-list-type: set}
                        parts:
                          type: array
                          x-kubernetes-list-type: map
                          x-kubernetes-list-map-keys: [name, size]
                          items: {type: object, required: [name], properties: {name: {type: string}, size: {type: integer, default: 1}}}
    dry run: {POST: ".?dryRun=All", body: widget}
    created: {POST: , body: widget, set: {metadata/finalizers: [example.com/a]}}
    unknown field: {PATCH: ./a, as: merge, body: {spec: {thing: 1}}}
    status: {PATCH: ./a/status, as: merge, body: {status: {replicas: 1}}}
    scaled: {PATCH: ./a/scale, as: merge, body: {spec: {replicas: 2}}}
    labeled: {PATCH: ./a, as: merge, body: {metadata: {labels: {a: b}}}}
    same key by default: {PATCH: "./a?fieldManager=one", as: apply, body: widget, set: {spec: {parts: [{name: a}, {name: a, size: 1}]}}}
    same value: {PATCH: "./a?fieldManager=one", as: apply, body: widget, set: {spec: {tags: [a, a]}}}
    key by default: {PATCH: "./a?fieldManager=one", as: apply, body: widget, set: {spec: {parts: [{name: a}, {name: a, size: 2}]}}}
    key by default again: {PATCH: "./a?fieldManager=one", as: apply, body: widget, set: {spec: {parts: [{name: a}, {name: a, size: 2}]}}}
    deleted: {DELETE: ./a}
    released: {PATCH: ./a, as: merge, body: {metadata: {finalizers: null}}}
    second: {POST: , body: widget}
    all: {DELETE: , keep: [items/0/metadata]}
  applied-duplicates:
    at: /apis/apps/v1/namespaces/${ns}/deployments
    variables: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/0/env: [{name: A, value: a}, {name: A, value: b}]}}
    ports: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/0/ports: [{containerPort: 80}, {containerPort: 80, protocol: TCP}]}}
    finalizers: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {metadata/finalizers: [a.b/c, a.b/c]}}
    no key: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/imagePullSecrets: [{}]}, keep: [spec/template/spec/imagePullSecrets]}
    atomic list: {PATCH: "./b?fieldManager=one", as: apply, body: deployment, set: {metadata/name: b, spec/template/spec/containers/0/args: [a, a]}, keep: [kind]}
    stored: {POST: , body: deployment, set: {metadata/name: c, spec/template/spec/containers/0/env: [{name: A, value: a}, {name: B}, {name: A, value: b}]}, keep: [kind]}
    beside stored ones:
      PATCH: "./c?fieldManager=one"
      as: apply
      body: deployment
      set: {metadata/name: c, spec/template/spec/containers/0/env: [{name: C}]}
      keep: [spec/template/spec/containers/0/env]
    in conflict with stored ones:
      PATCH: "./c?fieldManager=one"
      as: apply
      body: deployment
      set: {metadata/name: c, spec/template/spec/containers/0/env: [{name: A, value: c}]}
    over stored ones:
      PATCH: "./c?fieldManager=one&force=true"
      as: apply
      body: deployment
      set: {metadata/name: c, spec/template/spec/containers/0/env: [{name: A, value: c}]}
      keep: [spec/template/spec/containers/0/env]
  applied-order:
    at: /apis/apps/v1/namespaces/${ns}/deployments
    created: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/0/env: [{name: A}, {name: B}]}, keep: [kind]}
    of another: {PATCH: "./a?fieldManager=two", as: apply, body: deployment, set: {spec/template/spec/containers/0/env: [{name: X}, {name: B}, {name: Y}]}, keep: [spec/template/spec/containers/0/env]}
    inserted: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/0/env: [{name: C}, {name: A}, {name: B}]}, keep: [spec/template/spec/containers/0/env]}
    reversed: {PATCH: "./a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/0/env: [{name: B}, {name: A}, {name: C}]}, keep: [spec/template/spec/containers/0/env]}
  owner-references:
    at: /api/v1/namespaces/${ns}/configmaps
    role:
      POST: /apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles
      keep: [kind]
      body:
        metadata: {name: a}
        rules:
          - {apiGroups: [""], resources: [configmaps], verbs: [create, patch]}
          - {apiGroups: [""], resources: [configmaps], resourceNames: [b], verbs: [delete]}
          - {apiGroups: [apps], resources: [deployments/finalizers], resourceNames: [mine], verbs: [update]}
    binding:
      POST: /apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings
      keep: [kind]
      body: {metadata: {name: a}, roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: alice}]}
    with owner: {POST: , user: alice, body: map, set: {metadata/ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: o, uid: "1"}]}}
    other change: {PATCH: ./a, user: alice, as: merge, body: {data: {k: w}}}
    owner removed: {PATCH: ./a, user: alice, as: merge, body: {metadata: {ownerReferences: null}}}
    blocking: {POST: , user: alice, body: {metadata: {name: b, ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: o, uid: "1", blockOwnerDeletion: true}]}}}
    unknown kind: {POST: , user: alice, body: {metadata: {name: b, ownerReferences: [{apiVersion: a.b/v1, kind: Thing, name: o, uid: "1", blockOwnerDeletion: true}]}}}
    blocking with the right: {POST: , user: alice, body: {metadata: {name: b, ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: mine, uid: "1", blockOwnerDeletion: true}]}}}
    by the administrator: {PATCH: ./b, as: merge, body: {metadata: {ownerReferences: [{apiVersion: a.b/v1, kind: Thing, name: o, uid: "2", blockOwnerDeletion: true}]}}}
    beside a blocking one: {PATCH: ./b, user: alice, as: json, body: [{op: add, path: /metadata/ownerReferences/-, value: {apiVersion: v1, kind: Pod, name: o, uid: "3"}}]}
    becomes blocking: {PATCH: ./b, user: alice, as: json, body: [{op: add, path: /metadata/ownerReferences/1/blockOwnerDeletion, value: true}]}
