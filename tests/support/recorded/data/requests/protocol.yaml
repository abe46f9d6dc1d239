# What holds for every kind: bodies, paths, media types, patches, versions, deletion, lists, watches, tables, discovery.
at: /api/v1/namespaces/${ns}/configmaps
objects:
  map: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {k: v}}
  pod: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {automountServiceAccountToken: false, containers: [{name: c, image: "x:1", ports: [{containerPort: 80}]}]}}
  deployment: {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {replicas: 2, selector: {matchLabels: {app: a}}, template: {metadata: {labels: {app: a}}, spec: {containers: [{name: c, image: "x:1"}, {name: d, image: "y:1"}]}}}}
scenarios:
  bodies:
    empty: {POST: }
    not JSON: {POST: , raw: "{"}
    text: {POST: , raw: hello}
    "null": {POST: , raw: "null"}
    list: {POST: , raw: "[]"}
    number: {POST: , raw: "1"}
    string: {POST: , raw: '"a"'}
    empty object: {POST: , raw: "{}"}
    trailing text: {POST: , raw: '{"metadata":{"name":"trailing"}} x'}
    duplicate key: {POST: , raw: '{"metadata":{"name":"first"},"metadata":{"name":"second"}}'}
    without kind: {POST: , body: {metadata: {name: kindless}}}
    other kind: {POST: , body: map, set: {kind: Secret}}
    unknown kind: {POST: , body: map, set: {kind: Thing}}
    other version: {POST: , body: map, set: {apiVersion: v2}}
    other group: {POST: , body: map, set: {apiVersion: apps/v1}}
    malformed version: {POST: , body: map, set: {apiVersion: a/b/c}}
    kind is a number: {POST: , body: map, set: {kind: 1}}
    kind without version: {POST: , body: map, drop: [apiVersion]}
    list kind: {POST: , raw: '{"apiVersion":"v1","kind":"List","items":[]}'}
    metadata is text: {POST: , body: map, set: {metadata: a}}
    name is a number: {POST: , body: map, set: {metadata/name: 1}}
    labels are a list: {POST: , body: map, set: {metadata/labels: [a]}}
    label is a number: {POST: , body: map, set: {metadata/labels: {a: 1}}}
    label is null: {POST: , body: map, set: {metadata/name: nulled, metadata/labels: {a: null}}}
    bad time: {POST: , body: map, set: {metadata/creationTimestamp: yesterday}}
    unknown field: {POST: , body: map, set: {metadata/name: unknown, thing: 1}}
    case of field: {POST: , body: map, set: {metadata/name: cased, Data: {x: y}}}
    boolean as text: {POST: , body: map, set: {metadata/name: bool, immutable: "true"}}
    int as boolean: {POST: , body: map, set: {immutable: 1}}
    yaml: {POST: , as: yaml, raw: "metadata: {name: yaml}\ndata: {k: v}\n"}
    yaml with kind: {POST: , as: yaml, raw: "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: yaml2\n"}
    not yaml: {POST: , as: yaml, raw: "a: b: c"}
    yaml number as text: {POST: , as: yaml, raw: "metadata: {name: yaml3}\ndata: {k: 1}\n"}
    two documents: {POST: , as: yaml, raw: "metadata: {name: two}\n---\nmetadata: {name: three}\n"}
    xml: {POST: , as: text/xml, raw: "<a/>"}
    form: {POST: , as: application/x-www-form-urlencoded, raw: "a=b"}
    no type: {POST: , as: " ", raw: '{"metadata":{"name":"typeless"}}'}
    with version: {POST: , body: map, set: {metadata/name: versioned, metadata/resourceVersion: "5"}}
    with uid: {POST: , body: map, set: {metadata/name: withuid, metadata/uid: mine}}
    deep: {POST: , body: map, set: {metadata/name: deep, data/x: "${ns}"}}

  paths:
    at: ""
    root: {GET: /, keep: [none]}
    nothing: {GET: /nothing}
    api slash: {GET: /api/, keep: [kind]}
    unknown version: {GET: /api/v9}
    unknown group: {GET: /apis/nothing.example.com}
    unknown version of group: {GET: /apis/apps/v9}
    unknown resource: {GET: /api/v1/things}
    unknown resource of group: {GET: /apis/apps/v1/things}
    resource in wrong group: {GET: /apis/apps/v1/pods}
    cluster resource in namespace: {GET: "/api/v1/namespaces/${ns}/nodes"}
    namespaced resource without: {POST: /api/v1/configmaps, body: map}
    one without namespace: {GET: /api/v1/configmaps/a}
    capital: {GET: /api/v1/Pods}
    kind: {GET: /api/v1/ConfigMap}
    double slash: {GET: "/api/v1//pods"}
    too deep: {GET: "/api/v1/namespaces/${ns}/configmaps/a/b/c"}
    subresource of nothing: {GET: "/api/v1/namespaces/${ns}/configmaps/a/status"}
    post to one: {POST: "/api/v1/namespaces/${ns}/configmaps/a", body: map}
    put to all: {PUT: "/api/v1/namespaces/${ns}/configmaps", body: map}
    patch of all: {PATCH: "/api/v1/namespaces/${ns}/configmaps", as: merge, body: {}}
    post to discovery: {POST: /api/v1, body: {}}
    delete version: {DELETE: /version}
    head: {HEAD: "/api/v1/namespaces/${ns}/configmaps/absent"}
    list of bindings: {GET: "/api/v1/namespaces/${ns}/bindings"}
    encoded name: {GET: "/api/v1/namespaces/${ns}/configmaps/a%20b"}
    name of dots: {GET: "/api/v1/namespaces/${ns}/configmaps/.."}
    deletecollection of services: {DELETE: "/api/v1/namespaces/${ns}/services"}
    trailing slash: {GET: "/api/v1/namespaces/${ns}/configmaps/", keep: [kind, items]}
    old watch: {GET: "/api/v1/watch/namespaces/${ns}/configmaps?timeoutSeconds=1"}
    proxy of absent: {GET: "/api/v1/namespaces/${ns}/services/absent/proxy/"}
    health: {GET: /healthz}
    live: {GET: /livez}
    ready: {GET: /readyz}
    one check: {GET: /livez/ping}
    unknown check: {GET: /livez/nothing}
    version: {GET: /version, keep: [platform]}

  accept:
    created: {POST: , body: map}
    yaml: {GET: ./a, headers: {Accept: application/yaml}}
    any: {GET: ./a, headers: {Accept: "*/*"}}
    any application: {GET: ./a, headers: {Accept: "application/*"}}
    xml: {GET: ./a, headers: {Accept: text/xml}}
    xml or JSON: {GET: ./a, headers: {Accept: "text/xml, application/json;q=0.5"}}
    html: {GET: ./a, headers: {Accept: text/html}}
    table: {GET: ./a, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    table or JSON: {GET: ./a, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}}
    table of unknown version: {GET: ./a, headers: {Accept: "application/json;as=Table;v=v9;g=meta.k8s.io"}}
    table with objects: {GET: "./a?includeObject=Object", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    table without objects: {GET: "./a?includeObject=None", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    table with nonsense: {GET: "./a?includeObject=Some", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    metadata: {GET: ./a, headers: {Accept: "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"}}
    metadata list: {GET: , headers: {Accept: "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"}, keep: [kind, apiVersion]}
    one as list: {GET: ./a, headers: {Accept: "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"}}
    list as one: {GET: , headers: {Accept: "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"}}
    unknown transform: {GET: ./a, headers: {Accept: "application/json;as=Thing;v=v1;g=meta.k8s.io"}}
    table of a creation: {POST: , body: map, set: {metadata/name: b}, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    table of an error: {GET: ./absent, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    error in yaml: {GET: ./absent, headers: {Accept: application/yaml}}

  tables:
    at: /api/v1/namespaces/${ns}
    pod: {POST: ./pods, body: pod, keep: [kind]}
    pods: {GET: ./pods, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    running pod: {PATCH: ./pods/a/status, as: merge, body: {status: {phase: Running, podIP: 1.2.3.4, podIPs: [{ip: 1.2.3.4}], containerStatuses: [{name: c, ready: true, restartCount: 2, image: x, imageID: x, state: {running: {}}}]}}, keep: [kind]}
    pods running: {GET: ./pods, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    service: {POST: ./services, body: {metadata: {name: a}, spec: {type: NodePort, selector: {a: b}, ports: [{port: 80, nodePort: 30500}, {name: b, port: 53, protocol: UDP, nodePort: 30501}]}}, keep: [kind]}
    service again: {POST: ./services, body: {metadata: {name: a}, spec: {selector: {a: b}, ports: [{port: 80}]}}, keep: [kind]}
    services: {GET: ./services, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    deployment: {POST: "/apis/apps/v1/namespaces/${ns}/deployments", body: deployment, keep: [kind]}
    deployments: {GET: "/apis/apps/v1/namespaces/${ns}/deployments", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    replica sets: {GET: "/apis/apps/v1/namespaces/${ns}/replicasets", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    stateful sets: {GET: "/apis/apps/v1/namespaces/${ns}/statefulsets", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    daemon sets: {GET: "/apis/apps/v1/namespaces/${ns}/daemonsets", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    jobs: {GET: "/apis/batch/v1/namespaces/${ns}/jobs", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    secret: {POST: ./secrets, body: {metadata: {name: a}, stringData: {k: v}}, keep: [kind]}
    secrets: {GET: ./secrets/a, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    namespace: {GET: "/api/v1/namespaces/${ns}", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    nodes: {GET: "/api/v1/nodes?labelSelector=tables=none", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    events: {GET: ./events, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    claims: {GET: ./persistentvolumeclaims, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    volumes: {GET: "/api/v1/persistentvolumes?labelSelector=tables=none", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    endpoints: {GET: ./endpoints, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    ingresses: {GET: "/apis/networking.k8s.io/v1/namespaces/${ns}/ingresses", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    network policies: {GET: "/apis/networking.k8s.io/v1/namespaces/${ns}/networkpolicies", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    storage classes: {GET: "/apis/storage.k8s.io/v1/storageclasses?labelSelector=tables=none", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    accounts: {GET: ./serviceaccounts, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    roles: {GET: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    role bindings: {GET: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    leases: {GET: "/apis/coordination.k8s.io/v1/namespaces/${ns}/leases", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    priority classes: {GET: "/apis/scheduling.k8s.io/v1/priorityclasses?fieldSelector=metadata.name=system-node-critical", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    autoscalers: {GET: "/apis/autoscaling/v1/namespaces/${ns}/horizontalpodautoscalers", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    status: {DELETE: ./secrets/a, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}

  patches:
    created: {POST: , body: map}
    no type: {PATCH: ./a, body: {data: {l: w}}}
    unknown type: {PATCH: ./a, as: text/plain, raw: "a"}
    absent: {PATCH: ./absent, as: merge, body: {}}
    malformed merge: {PATCH: ./a, as: merge, raw: "{"}
    merge is a list: {PATCH: ./a, as: merge, raw: "[]"}
    merge is null: {PATCH: ./a, as: merge, raw: "null"}
    merge: {PATCH: ./a, as: merge, body: {data: {l: w}}}
    merge removes: {PATCH: ./a, as: merge, body: {data: {l: null}}}
    merge wrong type: {PATCH: ./a, as: merge, body: {data: a}}
    merge unknown field: {PATCH: ./a, as: merge, body: {thing: 1}}
    merge nothing: {PATCH: ./a, as: merge, body: {}}
    malformed JSON patch: {PATCH: ./a, as: json, raw: "["}
    JSON patch is an object: {PATCH: ./a, as: json, body: {op: add}}
    empty JSON patch: {PATCH: ./a, as: json, raw: "[]"}
    add: {PATCH: ./a, as: json, body: [{op: add, path: /data/m, value: x}]}
    replace absent: {PATCH: ./a, as: json, body: [{op: replace, path: /data/nothing, value: x}]}
    remove absent: {PATCH: ./a, as: json, body: [{op: remove, path: /data/nothing}]}
    remove: {PATCH: ./a, as: json, body: [{op: remove, path: /data/m}]}
    test fails: {PATCH: ./a, as: json, body: [{op: test, path: /data/k, value: w}]}
    test holds: {PATCH: ./a, as: json, body: [{op: test, path: /data/k, value: v}, {op: replace, path: /data/k, value: w}]}
    unknown op: {PATCH: ./a, as: json, body: [{op: twist, path: /data/k}]}
    no path: {PATCH: ./a, as: json, body: [{op: add, value: 1}]}
    path without slash: {PATCH: ./a, as: json, body: [{op: add, path: data/k, value: x}]}
    add below nothing: {PATCH: ./a, as: json, body: [{op: add, path: /nothing/k, value: x}]}
    move: {PATCH: ./a, as: json, body: [{op: move, from: /data/k, path: /data/n}]}
    copy: {PATCH: ./a, as: json, body: [{op: copy, from: /data/n, path: /data/o}]}
    copy of absent: {PATCH: ./a, as: json, body: [{op: copy, from: /data/nothing, path: /data/o}]}
    remove name: {PATCH: ./a, as: json, body: [{op: remove, path: /metadata/name}]}
    wrong type: {PATCH: ./a, as: json, body: [{op: replace, path: /data, value: 5}]}
    index out of range: {PATCH: ./a, as: json, body: [{op: add, path: /metadata/finalizers, value: []}, {op: add, path: /metadata/finalizers/5, value: a/b}]}
    with old version: {PATCH: ./a, as: merge, body: {metadata: {resourceVersion: "1"}}}
    on service account: {PATCH: "/api/v1/namespaces/${ns}/serviceaccounts/default", as: strategic, body: {imagePullSecrets: [{name: a}]}, keep: [imagePullSecrets]}

  strategic-patches:
    at: /apis/apps/v1/namespaces/${ns}/deployments
    created: {POST: , body: deployment, keep: [kind]}
    by name: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: [{name: c, image: "x:2"}]}}}}, keep: [spec/template/spec/containers/0/image, spec/template/spec/containers/1/image]}
    new in front: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: [{name: e, image: "e:1"}]}}}}, keep: [spec/template/spec/containers/0/name, spec/template/spec/containers/1/name, spec/template/spec/containers/2/name]}
    delete one: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: [{name: e, $patch: delete}]}}}}, keep: [spec/template/spec/containers/0/name, spec/template/spec/containers/1/name, spec/template/spec/containers/2/name]}
    order: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {$setElementOrder/containers: [{name: d}, {name: c}]}}}}, keep: [spec/template/spec/containers/0/name, spec/template/spec/containers/1/name]}
    order without what is given: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {$setElementOrder/containers: [{name: d}], containers: [{name: c, image: "z"}]}}}}}
    no merge key: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: [{image: "x:3"}]}}}}}
    wrong type: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: {name: c}}}}}}
    replace map: {PATCH: ./a, as: strategic, body: {spec: {strategy: {$patch: replace, type: Recreate}}}, keep: [spec/strategy]}
    retain keys: {PATCH: ./a, as: strategic, body: {spec: {strategy: {$retainKeys: [type], type: Recreate}}}, keep: [spec/strategy]}
    retain keys without one: {PATCH: ./a, as: strategic, body: {spec: {strategy: {$retainKeys: [rollingUpdate], type: Recreate}}}}
    unknown directive: {PATCH: ./a, as: strategic, body: {spec: {strategy: {$patch: twist}}}}
    primitive list: {PATCH: ./a, as: strategic, body: {metadata: {finalizers: [example.com/a]}}, keep: [metadata/finalizers]}
    primitive list more: {PATCH: ./a, as: strategic, body: {metadata: {finalizers: [example.com/b]}}, keep: [metadata/finalizers]}
    primitive list less: {PATCH: ./a, as: strategic, body: {metadata: {$deleteFromPrimitiveList/finalizers: [example.com/a, example.com/b]}}, keep: [metadata/finalizers]}
    replace list: {PATCH: ./a, as: strategic, body: {spec: {template: {spec: {containers: [{$patch: replace}, {name: only, image: "o:1"}]}}}}, keep: [spec/template/spec/containers/0/name, spec/template/spec/containers/1/name]}
    malformed: {PATCH: ./a, as: strategic, raw: "{"}
    is a list: {PATCH: ./a, as: strategic, raw: "[]"}

  apply:
    no manager: {PATCH: ./a, as: apply, body: map}
    created: {PATCH: "./a?fieldManager=one", as: apply, body: map}
    same: {PATCH: "./a?fieldManager=one", as: apply, body: map}
    conflict: {PATCH: "./a?fieldManager=two", as: apply, body: map, set: {data/k: w}}
    forced: {PATCH: "./a?fieldManager=two&force=true", as: apply, body: map, set: {data/k: w}}
    lost field: {PATCH: "./a?fieldManager=two", as: apply, body: map, drop: [data]}
    agreeing: {PATCH: "./a?fieldManager=three", as: apply, body: map, set: {data: {m: x}}}
    other name: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {metadata/name: b}}
    no name: {PATCH: "./a?fieldManager=one", as: apply, body: map, drop: [metadata/name]}
    no kind: {PATCH: "./a?fieldManager=one", as: apply, body: map, drop: [kind]}
    no version: {PATCH: "./a?fieldManager=one", as: apply, body: map, drop: [apiVersion]}
    other kind: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {kind: Secret}}
    unknown field: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {thing: 1}}
    wrong type: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {data: [a]}}
    managed fields: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {metadata/managedFields: [{manager: x, operation: Apply}]}}
    malformed: {PATCH: "./a?fieldManager=one", as: apply, raw: "a: b: c"}
    empty: {PATCH: "./a?fieldManager=one", as: apply, raw: ""}
    long manager: {PATCH: "./a?fieldManager=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", as: apply, body: map}
    force of merge: {PATCH: "./a?force=true", as: merge, body: {}}
    force is nonsense: {PATCH: "./a?fieldManager=one&force=maybe", as: apply, body: map}
    old version: {PATCH: "./a?fieldManager=one", as: apply, body: map, set: {metadata/resourceVersion: "1"}}
    same key twice: {PATCH: "/apis/apps/v1/namespaces/${ns}/deployments/a?fieldManager=one", as: apply, body: deployment, set: {spec/template/spec/containers/1/name: c}}
    invalid: {PATCH: "/apis/apps/v1/namespaces/${ns}/deployments/a?fieldManager=one", as: apply, body: deployment, drop: [spec/selector]}
    deployment: {PATCH: "/apis/apps/v1/namespaces/${ns}/deployments/a?fieldManager=one", as: apply, body: deployment, keep: [kind]}
    conflicts: {PATCH: "/apis/apps/v1/namespaces/${ns}/deployments/a?fieldManager=two", as: apply, body: deployment, set: {spec/replicas: 3, spec/template/spec/containers/0/image: "x:2"}}
    on absent status: {PATCH: "/apis/apps/v1/namespaces/${ns}/deployments/absent/status?fieldManager=one", as: apply, body: deployment, set: {metadata/name: absent}}

  versions:
    created: {POST: , body: map, save: {rv: metadata/resourceVersion, uid: metadata/uid}}
    right version: {PUT: ./a, body: map, set: {metadata/resourceVersion: "${rv}", data/k: w}}
    old version: {PUT: ./a, body: map, set: {metadata/resourceVersion: "${rv}", data/k: x}}
    nonsense version: {PUT: ./a, body: map, set: {metadata/resourceVersion: abc}}
    zero version: {PUT: ./a, body: map, set: {metadata/resourceVersion: "0"}}
    version is a number: {PUT: ./a, body: map, set: {metadata/resourceVersion: 1}}
    absent: {PUT: ./absent, body: map, set: {metadata/name: absent}}
    absent with version: {PUT: ./absent, body: map, set: {metadata/name: absent, metadata/resourceVersion: "1"}}
    other uid: {PUT: ./a, body: map, set: {metadata/uid: other}}
    right uid: {PUT: ./a, body: map, set: {metadata/uid: "${uid}"}}
    read at future: {GET: "./a?resourceVersion=999999"}
    read at nonsense: {GET: "./a?resourceVersion=abc"}
    list at nonsense: {GET: ".?resourceVersion=abc"}
    list at zero: {GET: ".?resourceVersion=0", keep: [kind]}
    list negative: {GET: ".?resourceVersion=-1"}
    exact without version: {GET: ".?resourceVersionMatch=Exact"}
    exact zero: {GET: ".?resourceVersionMatch=Exact&resourceVersion=0"}
    exact: {GET: ".?resourceVersionMatch=Exact&resourceVersion=${rv}", keep: [items/0/data]}
    not older: {GET: ".?resourceVersionMatch=NotOlderThan&resourceVersion=${rv}", keep: [items/0/data]}
    unknown match: {GET: ".?resourceVersionMatch=About&resourceVersion=${rv}"}
    exact future: {GET: ".?resourceVersionMatch=Exact&resourceVersion=999999"}
    match of a watch: {GET: ".?watch=1&timeoutSeconds=1&resourceVersionMatch=Exact&resourceVersion=1"}

  lists:
    a: {POST: , body: map, set: {metadata/labels: {app: a, tier: x}}, keep: [kind]}
    b: {POST: , body: map, set: {metadata/name: b, metadata/labels: {app: b}}, keep: [kind]}
    c: {POST: , body: map, set: {metadata/name: c}, keep: [kind]}
    all: {GET: , keep: [kind, apiVersion, items/0/metadata/name, items/3/metadata/name, items/0/kind]}
    equal: {GET: ".?labelSelector=app=a", keep: [items/0/metadata/name, items/1]}
    double equal: {GET: ".?labelSelector=app==a", keep: [items/0/metadata/name, items/1]}
    unequal: {GET: ".?labelSelector=app!=a", keep: [items/0/metadata/name, items/1/metadata/name]}
    in: {GET: ".?labelSelector=app%20in%20(a,b)", keep: [items/0/metadata/name, items/1/metadata/name]}
    notin: {GET: ".?labelSelector=app%20notin%20(a)", keep: [items/0/metadata/name, items/1/metadata/name]}
    exists: {GET: ".?labelSelector=tier", keep: [items/0/metadata/name, items/1]}
    does not exist: {GET: ".?labelSelector=!tier", keep: [items/0/metadata/name, items/1/metadata/name]}
    greater: {GET: ".?labelSelector=app%3E5", keep: [items]}
    bad selector: {GET: ".?labelSelector=a%20b"}
    bad operator: {GET: ".?labelSelector=a%20like%20b"}
    bad key: {GET: ".?labelSelector=a_/b=c"}
    bad value: {GET: ".?labelSelector=a=b%25"}
    unclosed: {GET: ".?labelSelector=a%20in%20(b"}
    field: {GET: ".?fieldSelector=metadata.name=b", keep: [items/0/metadata/name, items/1]}
    field unequal: {GET: ".?fieldSelector=metadata.name!=b", keep: [items/0/metadata/name]}
    field of namespace: {GET: ".?fieldSelector=metadata.namespace=other", keep: [items]}
    unknown field: {GET: ".?fieldSelector=data.k=v"}
    bad field selector: {GET: ".?fieldSelector=metadata.name"}
    pod field: {GET: "/api/v1/namespaces/${ns}/pods?fieldSelector=spec.nodeName=x", keep: [items]}
    unknown pod field: {GET: "/api/v1/namespaces/${ns}/pods?fieldSelector=spec.hostname=x"}
    limited: {GET: ".?limit=1", keep: [items/0/metadata/name, items/1, metadata/remainingItemCount], save: {token: metadata/continue}}
    continued: {GET: ".?limit=1&continue=${token}", keep: [items/0/metadata/name, items/1, metadata/remainingItemCount]}
    continued without limit: {GET: ".?continue=${token}", keep: [items/0/metadata/name, metadata/continue]}
    continued at version: {GET: ".?limit=1&continue=${token}&resourceVersion=5"}
    bad token: {GET: ".?limit=1&continue=nonsense"}
    bad base64: {GET: ".?limit=1&continue=***"}
    bad limit: {GET: ".?limit=many"}
    negative limit: {GET: ".?limit=-1", keep: [kind]}
    selected and limited: {GET: ".?limit=1&labelSelector=app", keep: [items/0/metadata/name, metadata/remainingItemCount]}
    bad timeout: {GET: ".?timeoutSeconds=soon"}
    bad watch: {GET: ".?watch=maybe&timeoutSeconds=1", keep: [kind]}
    unknown parameter: {GET: ".?thing=1", keep: [kind]}
    get with selector: {GET: "./a?labelSelector=nothing=x", keep: [kind]}

  watches:
    a: {POST: , body: map, save: {rv: metadata/resourceVersion}, keep: [kind]}
    all: {GET: ".?watch=1&timeoutSeconds=1"}
    after: {GET: ".?watch=1&timeoutSeconds=1&resourceVersion=${rv}"}
    "true": {GET: ".?watch=true&timeoutSeconds=1&resourceVersion=0"}
    one: {GET: "./a?watch=1&timeoutSeconds=1"}
    by field: {GET: ".?watch=1&timeoutSeconds=1&fieldSelector=metadata.name=nothing"}
    too old: {GET: ".?watch=1&timeoutSeconds=1&resourceVersion=1"}
    nonsense version: {GET: ".?watch=1&timeoutSeconds=1&resourceVersion=abc"}
    bad selector: {GET: ".?watch=1&timeoutSeconds=1&labelSelector=a%20b"}
    unknown field: {GET: ".?watch=1&timeoutSeconds=1&fieldSelector=data.k=v"}
    bad timeout: {GET: ".?watch=1&timeoutSeconds=soon"}
    as xml: {GET: ".?watch=1&timeoutSeconds=1", headers: {Accept: text/xml}}
    metadata only: {GET: ".?watch=1&timeoutSeconds=1", headers: {Accept: "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"}}
    as table: {GET: ".?watch=1&timeoutSeconds=1", headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}

  deletes:
    a: {POST: , body: map, save: {uid: metadata/uid, rv: metadata/resourceVersion}, keep: [kind]}
    absent: {DELETE: ./absent}
    bad policy: {DELETE: "./a?propagationPolicy=Wild"}
    bad policy in body: {DELETE: ./a, body: {kind: DeleteOptions, apiVersion: v1, propagationPolicy: Wild}}
    both policies: {DELETE: ./a, body: {kind: DeleteOptions, apiVersion: v1, propagationPolicy: Orphan, orphanDependents: true}}
    bad grace: {DELETE: "./a?gracePeriodSeconds=soon"}
    malformed options: {DELETE: ./a, raw: "{"}
    other kind: {DELETE: ./a, body: {kind: Pod, apiVersion: v1}}
    other uid: {DELETE: ./a, body: {kind: DeleteOptions, apiVersion: v1, preconditions: {uid: other}}}
    other version: {DELETE: ./a, body: {kind: DeleteOptions, apiVersion: v1, preconditions: {resourceVersion: "1"}}}
    bad dry run: {DELETE: "./a?dryRun=Some"}
    dry run: {DELETE: "./a?dryRun=All"}
    dry run in body: {DELETE: ./a, body: {kind: DeleteOptions, apiVersion: v1, dryRun: [All]}}
    still there: {GET: ./a, keep: [metadata/name, metadata/deletionTimestamp]}
    foreground: {DELETE: "./a?propagationPolicy=Foreground"}
    marked: {GET: ./a, keep: [metadata/finalizers, metadata/deletionGracePeriodSeconds]}
    again: {DELETE: ./a, keep: [kind, metadata/finalizers, details/name]}
    new finalizer: {PATCH: ./a, as: json, body: [{op: add, path: /metadata/finalizers, value: [foregroundDeletion, example.com/x]}]}
    changed while marked: {PATCH: ./a, as: merge, body: {data: {k: w}}, keep: [data]}
    finalizers taken away: {PATCH: ./a, as: merge, body: {metadata: {finalizers: null}}, keep: [metadata/name]}
    gone: {GET: ./a}
    b: {POST: , body: map, set: {metadata/name: b, metadata/finalizers: [example.com/x]}, keep: [metadata/finalizers], save: {buid: metadata/uid}}
    b deleted: {DELETE: ./b, keep: [kind, status, metadata/finalizers, metadata/deletionGracePeriodSeconds]}
    b created meanwhile: {POST: , body: map, set: {metadata/name: b}}
    b right uid: {DELETE: ./b, body: {kind: DeleteOptions, apiVersion: v1, preconditions: {uid: "${buid}"}}, keep: [kind, metadata/finalizers]}
    b freed: {PATCH: ./b, as: json, body: [{op: remove, path: /metadata/finalizers}], keep: [metadata/name]}
    c: {POST: , body: map, set: {metadata/name: c, metadata/labels: {x: y}}, keep: [kind]}
    d: {POST: , body: map, set: {metadata/name: d, metadata/labels: {x: y}}, keep: [kind]}
    e: {POST: , body: map, set: {metadata/name: e}, keep: [kind]}
    many with bad selector: {DELETE: ".?labelSelector=a%20b"}
    many dry: {DELETE: ".?labelSelector=x=y&dryRun=All", keep: [kind, items/0/metadata/name, items/1/metadata/name]}
    many: {DELETE: ".?labelSelector=x=y", keep: [kind, items/0/metadata/name, items/1/metadata/name]}
    by field: {DELETE: ".?fieldSelector=metadata.name=e", keep: [kind, items/0/metadata/name]}
    orphan: {POST: , body: map, set: {metadata/name: o}, keep: [kind]}
    orphaned: {DELETE: ./o, body: {kind: DeleteOptions, apiVersion: v1, orphanDependents: true}, keep: [kind, metadata/finalizers, status]}
    background: {POST: , body: map, set: {metadata/name: bg}, keep: [kind]}
    in background: {DELETE: ./bg, body: {propagationPolicy: Background}}

  dry-runs:
    created: {POST: ".?dryRun=All", body: map}
    not there: {GET: ./a}
    bad: {POST: ".?dryRun=Some", body: map}
    both: {POST: ".?dryRun=All&dryRun=All", body: map, keep: [kind]}
    really: {POST: , body: map, keep: [kind]}
    exists: {POST: ".?dryRun=All", body: map}
    update: {PUT: "./a?dryRun=All", body: map, set: {data/k: w}}
    patch: {PATCH: "./a?dryRun=All", as: merge, body: {data: {k: x}}, keep: [data]}
    bad update: {PUT: "./a?dryRun=true", body: map}
    bad patch: {PATCH: "./a?dryRun=true", as: merge, body: {}}
    invalid: {POST: ".?dryRun=All", body: map, set: {metadata/name: A}}
    unchanged: {GET: ./a, keep: [data]}
    manager: {POST: ".?fieldManager=a%0ab", body: map, set: {metadata/name: m}}

  discovery:
    at: /api/v1
    versions: {GET: /api, keep: [kind, versions]}
    pods: {GET: /api/v1, keep: [kind, groupVersion, resources/0/name]}
    apps: {GET: /apis/apps, keep: [kind, name, versions, preferredVersion]}
    apps v1: {GET: /apis/apps/v1}
    batch v1: {GET: /apis/batch/v1}
    rbac v1: {GET: /apis/rbac.authorization.k8s.io/v1}
    networking v1: {GET: /apis/networking.k8s.io/v1}
    storage v1: {GET: /apis/storage.k8s.io/v1}
    coordination v1: {GET: /apis/coordination.k8s.io/v1}
    scheduling v1: {GET: /apis/scheduling.k8s.io/v1}
    events v1: {GET: /apis/events.k8s.io/v1}
    node v1: {GET: /apis/node.k8s.io/v1}
    certificates v1: {GET: /apis/certificates.k8s.io/v1}
    authentication v1: {GET: /apis/authentication.k8s.io/v1}
    authorization v1: {GET: /apis/authorization.k8s.io/v1}
    autoscaling v1: {GET: /apis/autoscaling/v1}
    admission v1: {GET: /apis/admissionregistration.k8s.io/v1}
    extensions v1: {GET: /apis/apiextensions.k8s.io/v1}
    registration v1: {GET: /apis/apiregistration.k8s.io/v1}
    core v1: {GET: /api/v1}
    in yaml: {GET: /apis/scheduling.k8s.io/v1, headers: {Accept: application/yaml}}
