"""kube-apiserver: serves the Kubernetes API, and stores the objects in etcd.

    request ─► handler ─► user, permission, priority ─► verb ─► admission ─► validation ─► etcd
    get, list, watch ◄── `store.cache` ◄── events of all objects ◄──────────────────────────┘

`server` creates the parts and connects them. ARCHITECTURE.md describes each package.

Besides the kinds and verbs, the apiserver supports:

- JSON, merge, strategic and server-side apply patches; tables, discovery and OpenAPI
- a time limit of 60 s for requests, except for watches and streams. The parameter `timeout` shortens it.
- HTTP/1.1 and HTTP/2. exec, attach, port-forward and WebSockets need HTTP/1.1
- CustomResourceDefinitions: structural schemas, pruning, defaults, CEL rules, versions, conversion webhooks, status and
  scale, columns, selectable fields. If a webhook renames a field, its owners in `managedFields` follow it.
- admission webhooks with CEL match conditions, ValidatingAdmissionPolicies and MutatingAdmissionPolicies, with
  `authorizer`
- certificates of webhooks, extension apiservers and OIDC issuers that have the same subject as their CA. This CA must
  then be in the bundle itself, and have no name constraints.
- client certificates, front proxies, service-account, static and bootstrap tokens, impersonation, and users of OIDC
  issuers, with the `--oidc-*` flags or an AuthenticationConfiguration
- admission plugins: LimitRanger, ResourceQuota, PodSecurity, default classes, RuntimeClass, AlwaysPullImages,
  DenyServiceExternalIPs, EventRateLimit, OwnerReferencesPermissionEnforcement, storage protection, signing rights,
  PodTopologyLabels
- exec, attach, port-forward and logs; with `--profiling`, stacks as text at `/debug/pprof`
- encryption at rest: identity, aesgcm, aescbc, secretbox, KMS v2; an audit log to a file or a webhook

An object above etcd's limit loses its `managedFields`, except in a server-side apply. If it is still too large, the
answer is 413.
"""
