# Who may come in and do what: authentication, RBAC, escalation, impersonation, access reviews.
at: /apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles
objects:
  role: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}, rules: [{apiGroups: [""], resources: [configmaps], verbs: [get, list]}]}
  clusterrole: {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: access-a}, rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]}
  binding: {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: a}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: a}, subjects: [{kind: User, name: alice}]}
  clusterbinding: {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: access-a}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: access-a}, subjects: [{kind: User, name: carol}]}
scenarios:
  authentication:
    at: /api/v1/namespaces/${ns}
    nobody: {GET: ./pods, user: nobody}
    nobody reads version: {GET: /version, user: nobody, keep: [none]}
    nobody reads health: {GET: /healthz, user: nobody}
    nobody reads discovery: {GET: /apis, user: nobody}
    wrong token: {GET: ./pods, user: nobody, headers: {Authorization: Bearer wrong}}
    wrong token reads version: {GET: /version, user: nobody, headers: {Authorization: Bearer wrong}}
    empty token: {GET: ./pods, user: nobody, headers: {Authorization: "Bearer "}}
    other scheme: {GET: ./pods, user: nobody, headers: {Authorization: Basic YTpi}}
    not a JWT: {GET: ./pods, user: nobody, headers: {Authorization: Bearer a.b.c}}

  authorization:
    at: /api/v1/namespaces/${ns}/configmaps
    list: {GET: , user: alice}
    get: {GET: ./a, user: alice}
    watch: {GET: ".?watch=1", user: alice}
    create: {POST: , user: alice, body: {metadata: {name: a}}}
    update: {PUT: ./a, user: alice, body: {metadata: {name: a}}}
    patch: {PATCH: ./a, user: alice, as: merge, body: {}}
    delete: {DELETE: ./a, user: alice}
    delete many: {DELETE: , user: alice}
    subresource: {GET: "/api/v1/namespaces/${ns}/pods/a/log", user: alice}
    other group: {GET: "/apis/apps/v1/namespaces/${ns}/deployments/a", user: alice}
    cluster: {GET: /api/v1/nodes, user: alice}
    one of cluster: {GET: /api/v1/nodes/a, user: alice}
    all namespaces: {GET: /api/v1/pods, user: alice}
    namespace itself: {GET: "/api/v1/namespaces/${ns}", user: alice}
    namespace created: {POST: /api/v1/namespaces, user: alice, body: {metadata: {name: authorization-a}}}
    path: {GET: /metrics, user: alice}
    unknown path: {GET: /nothing, user: alice}
    unknown resource: {GET: /api/v1/things, user: alice}
    unknown group: {GET: /apis/nothing.example.com/v1/things, user: alice}
    malformed body: {POST: , user: alice, raw: "{"}
    role: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles", body: role}
    bound: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", body: binding}
    now listed: {GET: , user: alice, keep: [kind]}
    still not created: {POST: , user: alice, body: {metadata: {name: a}}}
    still not elsewhere: {GET: /api/v1/namespaces/default/configmaps, user: alice}

  escalation:
    reader: {POST: , body: role, set: {metadata/name: writer, rules: [{apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: [create, update, patch, get]}]}}
    bound: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", body: binding, set: {metadata/name: writer, roleRef/name: writer}}
    more than own: {POST: , user: alice, body: role}
    two rules: {POST: , user: alice, body: role, set: {metadata/name: b, rules: [{apiGroups: [""], resources: [configmaps], verbs: [get]}, {apiGroups: [apps], resources: [deployments], verbs: ["*"]}]}}
    own: {POST: , user: alice, body: role, set: {metadata/name: own, rules: [{apiGroups: [rbac.authorization.k8s.io], resources: [roles], verbs: [get]}]}}
    grown: {PATCH: ./own, user: alice, as: merge, body: {rules: [{apiGroups: [""], resources: [secrets], verbs: [get]}]}}
    binding of more: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", user: alice, body: binding, set: {metadata/name: more, roleRef/kind: ClusterRole, roleRef/name: access-nothing}}
    binding of all: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", user: alice, body: binding, set: {metadata/name: all, roleRef/kind: ClusterRole, roleRef/name: cluster-admin}}
    binding of own: {POST: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings", user: alice, body: binding, set: {metadata/name: own, roleRef/name: own}, keep: [roleRef]}

  roles:
    created: {POST: , body: role}
    no verbs: {POST: , body: role, set: {metadata/name: x}, drop: [rules/0/verbs]}
    no groups: {POST: , body: role, set: {metadata/name: x}, drop: [rules/0/apiGroups]}
    no resources: {POST: , body: role, set: {metadata/name: x}, drop: [rules/0/resources]}
    url in namespace: {POST: , body: role, set: {metadata/name: x, rules: [{nonResourceURLs: [/a], verbs: [get]}]}}
    url and resources: {POST: /apis/rbac.authorization.k8s.io/v1/clusterroles, body: clusterrole, set: {metadata/name: x, rules/0/nonResourceURLs: [/a]}}
    colon in name: {POST: , body: role, set: {metadata/name: "a:b"}}
    slash in name: {POST: , body: role, set: {metadata/name: "a/b"}}
    empty: {POST: , body: role, set: {metadata/name: empty}, drop: [rules]}
    cluster role: {POST: /apis/rbac.authorization.k8s.io/v1/clusterroles, body: clusterrole}
    cluster binding: {POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings, body: clusterbinding}
    aggregation selector: {POST: /apis/rbac.authorization.k8s.io/v1/clusterroles, body: clusterrole, set: {metadata/name: x, aggregationRule: {clusterRoleSelectors: []}}}
    bad aggregation: {POST: /apis/rbac.authorization.k8s.io/v1/clusterroles, body: clusterrole, set: {metadata/name: x, aggregationRule: {clusterRoleSelectors: [{matchExpressions: [{key: a, operator: Like}]}]}}}

  role-bindings:
    at: /apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings
    created: {POST: , body: binding}
    no subjects: {POST: , body: binding, set: {metadata/name: none}, drop: [subjects]}
    other role: {PATCH: ./a, as: merge, body: {roleRef: {name: b}}}
    other subject: {PATCH: ./a, as: merge, body: {subjects: [{kind: Group, name: g}]}, keep: [subjects]}
    role kind: {POST: , body: binding, set: {metadata/name: x, roleRef/kind: Thing}}
    role group: {POST: , body: binding, set: {metadata/name: x, roleRef/apiGroup: other}}
    no role name: {POST: , body: binding, set: {metadata/name: x}, drop: [roleRef/name]}
    role name: {POST: , body: binding, set: {metadata/name: x, roleRef/name: a%b}}
    no role: {POST: , body: binding, set: {metadata/name: x}, drop: [roleRef]}
    subject kind: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: Thing, name: a}]}}
    subject name: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: User}]}}
    account namespace: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: ServiceAccount, name: a}]}}
    account name: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: ServiceAccount, name: A, namespace: b}]}}
    account group: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: ServiceAccount, name: a, namespace: b, apiGroup: rbac.authorization.k8s.io}]}}
    user group: {POST: , body: binding, set: {metadata/name: x, subjects: [{kind: User, name: a, apiGroup: other}]}}
    cluster binding of role: {POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings, body: clusterbinding, set: {metadata/name: x, roleRef/kind: Role}}

  impersonation:
    at: /api/v1/namespaces/${ns}/configmaps
    as nobody special: {GET: , headers: {Impersonate-User: dave}}
    as admin: {GET: , headers: {Impersonate-User: dave, Impersonate-Group: system:masters}, keep: [kind]}
    not allowed: {GET: , user: alice, headers: {Impersonate-User: bob}}
    group without user: {GET: , headers: {Impersonate-Group: system:masters}}
    extra without user: {GET: , headers: {Impersonate-Extra-a: b}}
    as account: {GET: , headers: {Impersonate-User: "system:serviceaccount:default:default"}}
    account not allowed: {GET: , user: alice, headers: {Impersonate-User: "system:serviceaccount:default:default"}}

  reviews:
    at: /apis/authorization.k8s.io/v1
    self: {POST: ./selfsubjectaccessreviews, user: alice, body: {spec: {resourceAttributes: {namespace: default, verb: get, resource: pods}}}}
    self of admin: {POST: ./selfsubjectaccessreviews, body: {spec: {resourceAttributes: {verb: "*", resource: "*", group: "*"}}}, keep: [status/allowed]}
    self of path: {POST: ./selfsubjectaccessreviews, user: alice, body: {spec: {nonResourceAttributes: {path: /version, verb: get}}}, keep: [status]}
    self of nothing: {POST: ./selfsubjectaccessreviews, user: alice, body: {spec: {}}}
    self of both: {POST: ./selfsubjectaccessreviews, user: alice, body: {spec: {nonResourceAttributes: {path: /a, verb: get}, resourceAttributes: {verb: get, resource: pods}}}}
    other: {POST: ./subjectaccessreviews, body: {spec: {user: alice, resourceAttributes: {verb: get, resource: pods}}}}
    other of nobody: {POST: ./subjectaccessreviews, body: {spec: {resourceAttributes: {verb: get, resource: pods}}}}
    other not allowed: {POST: ./subjectaccessreviews, user: alice, body: {spec: {user: bob, resourceAttributes: {verb: get, resource: pods}}}}
    local: {POST: "./namespaces/${ns}/localsubjectaccessreviews", body: {metadata: {namespace: "${ns}"}, spec: {user: alice, resourceAttributes: {namespace: "${ns}", verb: get, resource: pods}}}, keep: [status]}
    local elsewhere: {POST: "./namespaces/${ns}/localsubjectaccessreviews", body: {metadata: {namespace: "${ns}"}, spec: {user: alice, resourceAttributes: {namespace: other, verb: get, resource: pods}}}}
    rules: {POST: ./selfsubjectrulesreviews, user: alice, body: {spec: {namespace: default}}, keep: [status/resourceRules, status/incomplete]}
    rules of no namespace: {POST: ./selfsubjectrulesreviews, user: alice, body: {spec: {}}}
    token: {POST: /apis/authentication.k8s.io/v1/tokenreviews, body: {spec: {token: alice-token}}, keep: [status/authenticated, status/user/username, status/user/groups]}
    wrong token: {POST: /apis/authentication.k8s.io/v1/tokenreviews, body: {spec: {token: wrong}}, keep: [status/authenticated, status/error]}
    no token: {POST: /apis/authentication.k8s.io/v1/tokenreviews, body: {spec: {}}}
    listed: {GET: ./selfsubjectaccessreviews}
    malformed: {POST: ./selfsubjectaccessreviews, raw: "["}
    other kind: {POST: ./selfsubjectaccessreviews, body: {apiVersion: v1, kind: Pod}}
