# The forms of paths, and the fields that are null if they are not set.
at: /api/v1/namespaces/${ns}/configmaps
objects:
  map: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}
scenarios:
  forms:
    a: {POST: , body: map}
    namespaces below a namespace: {GET: "/api/v1/namespaces/${ns}/namespaces"}
    namespace below a namespace: {GET: "/api/v1/namespaces/${ns}/namespaces/default"}
    namespace below itself: {DELETE: "/api/v1/namespaces/${ns}/namespaces/${ns}"}
    status below a namespace: {GET: "/api/v1/namespaces/${ns}/namespaces/default/status"}
    after a subresource: {GET: "/api/v1/namespaces/${ns}/status/more"}
    empty subresource: {GET: ./a//more}
    empty namespace: {GET: "/api/v1/namespaces//secrets", keep: [kind]}
    slash: {GET: ./a/}
    named proxy: {GET: ./proxy/}

  other-objects:
    a: {POST: , body: map}
    uid in the query: {DELETE: "./a?uid=other"}
    repeated parameter: {GET: ".?fieldSelector=metadata.name=a&fieldSelector=metadata.name=b", keep: [items/0/metadata/name]}
    namespace of nodes: {GET: "/api/v1/nodes?fieldSelector=metadata.namespace=a"}
    eviction: {POST: "/api/v1/namespaces/${ns}/pods/a/eviction", body: {apiVersion: policy/v1, kind: Eviction, metadata: {name: a, namespace: other}}}
    binding: {POST: "/api/v1/namespaces/${ns}/bindings", body: {metadata: {name: a, namespace: other}, target: {name: a}}}

  watch-paths:
    a: {POST: , body: map}
    b: {POST: , body: map, set: {metadata/name: b}}
    object: {GET: "/api/v1/watch/namespaces/${ns}/configmaps/b?timeoutSeconds=1&resourceVersion=0"}
    selected: {GET: "/api/v1/watch/namespaces/${ns}/configmaps?timeoutSeconds=1&resourceVersion=0&fieldSelector=metadata.name=a&watch=false"}
    all namespaces: {GET: "/api/v1/watch/configmaps?timeoutSeconds=1&resourceVersion=0&fieldSelector=metadata.name=b"}
    other name: {GET: "/api/v1/watch/namespaces/${ns}/configmaps/b?timeoutSeconds=1&fieldSelector=metadata.name=a"}
    namespace: {GET: "/api/v1/watch/namespaces/default?timeoutSeconds=1&resourceVersion=0"}
    group: {GET: "/apis/rbac.authorization.k8s.io/v1/watch/clusterroles/view?timeoutSeconds=1&resourceVersion=0"}
    without namespace: {GET: "/api/v1/watch/configmaps/a?timeoutSeconds=1"}
    subresource: {GET: "/api/v1/watch/namespaces/default/status?timeoutSeconds=1"}
    below a namespace: {GET: "/api/v1/watch/namespaces/${ns}/namespaces?timeoutSeconds=1"}
    delete: {DELETE: "/api/v1/watch/namespaces/${ns}/configmaps/a"}
    create: {POST: "/api/v1/watch/namespaces/${ns}/configmaps", body: map}
    forbidden: {GET: "/api/v1/watch/namespaces/${ns}/configmaps/a", user: alice}

  nulls:
    event: {POST: "/api/v1/namespaces/${ns}/events", body: {metadata: {name: a}, involvedObject: {namespace: "${ns}"}}}
    other version: {GET: "/apis/events.k8s.io/v1/namespaces/${ns}/events/a"}
    yaml: {GET: "/api/v1/namespaces/${ns}/events/a", headers: {Accept: application/yaml}}
    removed by a patch: {PATCH: "/api/v1/namespaces/${ns}/events/a", as: json, body: [{op: remove, path: /lastTimestamp}]}
    empty list: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles", body: {metadata: {name: a}, rules: []}}
    appended: {PATCH: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/a", as: json, body: [{op: add, path: /rules/-, value: {verbs: [get], apiGroups: [""], resources: [pods]}}]}
    slice: {POST: "/apis/discovery.k8s.io/v1/namespaces/${ns}/endpointslices", body: {metadata: {name: a}, addressType: IPv4, endpoints: [], ports: []}}
    account: {POST: "/api/v1/namespaces/${ns}/serviceaccounts", body: {metadata: {name: a}}}
    token: {POST: "/api/v1/namespaces/${ns}/serviceaccounts/a/token", body: {spec: {audiences: [a]}}, keep: [spec]}
