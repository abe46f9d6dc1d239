# Services, their addresses and ports; endpoints; ingresses; network policies.
at: /api/v1/namespaces/${ns}/services
objects:
  service:
    apiVersion: v1
    kind: Service
    metadata: {name: web}
    spec: {selector: {app: web}, ports: [{port: 80}]}
  endpoints:
    apiVersion: v1
    kind: Endpoints
    metadata: {name: web}
    subsets: [{addresses: [{ip: 10.1.2.3}], ports: [{port: 80}]}]
  slice:
    apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: {name: web}
    addressType: IPv4
    endpoints: [{addresses: [10.1.2.3]}]
    ports: [{port: 80}]
  ingress:
    apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: {name: web}
    spec:
      rules: [{host: example.com, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
  policy:
    apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata: {name: web}
    spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {a: b}}}], ports: [{port: 80}]}]}
scenarios:
  service-defaults:
    cluster IP: {POST: , body: service}
    node port: {POST: , body: service, set: {metadata/name: node, spec/type: NodePort}}
    chosen node port: {POST: , body: service, set: {metadata/name: chosen, spec/type: NodePort, spec/ports/0/nodePort: 30123}}
    same node port: {POST: , body: service, set: {metadata/name: same, spec/type: NodePort, spec/ports/0/nodePort: 30123}}
    node port below range: {POST: , body: service, set: {metadata/name: below, spec/type: NodePort, spec/ports/0/nodePort: 80}}
    load balancer: {POST: , body: service, set: {metadata/name: balancer, spec/type: LoadBalancer}}
    local load balancer: {POST: , body: service, set: {metadata/name: local, spec/type: LoadBalancer, spec/externalTrafficPolicy: Local}}
    headless: {POST: , body: service, set: {metadata/name: headless, spec/clusterIP: None}}
    headless without selector: {POST: , body: service, set: {metadata/name: bare, spec/clusterIP: None}, drop: [spec/selector]}
    external name: {POST: , body: service, set: {metadata/name: external, spec: {type: ExternalName, externalName: example.com}}}
    affinity: {POST: , body: service, set: {metadata/name: affine, spec/sessionAffinity: ClientIP}}
    chosen address: {POST: , body: service, set: {metadata/name: address, spec/clusterIP: 10.96.77.77}}
    same address: {POST: , body: service, set: {metadata/name: address2, spec/clusterIP: 10.96.77.77}}
    address out of range: {POST: , body: service, set: {metadata/name: out, spec/clusterIP: 192.168.1.1}}
    named target: {POST: , body: service, set: {metadata/name: named, spec/ports: [{name: a, port: 80, targetPort: http}, {name: b, port: 53, protocol: UDP}]}}
    same port two protocols: {POST: , body: service, set: {metadata/name: dns, spec/type: NodePort, spec/ports: [{name: a, port: 53}, {name: b, port: 53, protocol: UDP}]}}

  service-faults:
    no ports: {POST: , body: service, drop: [spec/ports]}
    no spec: {POST: , body: service, drop: [spec]}
    digit name: {POST: , body: service, set: {metadata/name: 1web}}
    dotted name: {POST: , body: service, set: {metadata/name: a.b}}
    generated name: {POST: , body: service, set: {metadata/generateName: web-}, drop: [metadata/name]}
    type: {POST: , body: service, set: {spec/type: Other}}
    port zero: {POST: , body: service, set: {spec/ports/0/port: 0}}
    port high: {POST: , body: service, set: {spec/ports/0/port: 70000}}
    protocol: {POST: , body: service, set: {spec/ports/0/protocol: ICMP}}
    target port name: {POST: , body: service, set: {spec/ports/0/targetPort: Not_Good}}
    target port number: {POST: , body: service, set: {spec/ports/0/targetPort: 70000}}
    unnamed ports: {POST: , body: service, set: {spec/ports: [{port: 80}, {port: 81}]}}
    same names: {POST: , body: service, set: {spec/ports: [{name: a, port: 80}, {name: a, port: 81}]}}
    same ports: {POST: , body: service, set: {spec/ports: [{name: a, port: 80}, {name: b, port: 80}]}}
    port name: {POST: , body: service, set: {spec/ports/0/name: A}}
    node port of cluster IP: {POST: , body: service, set: {spec/ports/0/nodePort: 30001}}
    same node ports: {POST: , body: service, set: {spec/type: NodePort, spec/ports: [{name: a, port: 80, nodePort: 30002}, {name: b, port: 81, nodePort: 30002}]}}
    selector: {POST: , body: service, set: {spec/selector: {a: "b c"}}}
    affinity: {POST: , body: service, set: {spec/sessionAffinity: Always}}
    affinity timeout: {POST: , body: service, set: {spec/sessionAffinity: ClientIP, spec/sessionAffinityConfig: {clientIP: {timeoutSeconds: 0}}}}
    affinity config without affinity: {POST: , body: service, set: {spec/sessionAffinityConfig: {clientIP: {timeoutSeconds: 5}}}}
    cluster IP: {POST: , body: service, set: {spec/clusterIP: nonsense}}
    headless node port: {POST: , body: service, set: {spec/clusterIP: None, spec/type: NodePort}}
    external name without name: {POST: , body: service, set: {spec: {type: ExternalName}}}
    external name with address: {POST: , body: service, set: {spec: {type: ExternalName, externalName: a.b, clusterIP: 10.96.0.99}}}
    external name bad: {POST: , body: service, set: {spec: {type: ExternalName, externalName: "a b"}}}
    external IP: {POST: , body: service, set: {spec/externalIPs: [nonsense, 127.0.0.1, 0.0.0.0]}}
    source range: {POST: , body: service, set: {spec/type: LoadBalancer, spec/loadBalancerSourceRanges: [nonsense]}}
    source range of cluster IP: {POST: , body: service, set: {spec/loadBalancerSourceRanges: [10.0.0.0/8]}}
    traffic policy: {POST: , body: service, set: {spec/type: NodePort, spec/externalTrafficPolicy: Other}}
    traffic policy of cluster IP: {POST: , body: service, set: {spec/externalTrafficPolicy: Local}}
    health check port of cluster IP: {POST: , body: service, set: {spec/healthCheckNodePort: 30100}}
    ip family: {POST: , body: service, set: {spec/ipFamilies: [IPv5]}}
    load balancer port 10250: {POST: , body: service, set: {metadata/name: kubelet, spec/type: LoadBalancer, spec/ports/0/port: 10250}}

  service-updates:
    created: {POST: , body: service, save: {ip: spec/clusterIP}}
    update without address: {PUT: ./web, body: service, set: {metadata/labels: {a: b}}}
    update without address and version: {PUT: ./web, body: service, set: {spec/ports/0/port: 81}, keep: [spec/ports]}
    other address: {PATCH: ./web, as: merge, body: {spec: {clusterIP: 10.96.1.2}}}
    to node port: {PATCH: ./web, as: merge, body: {spec: {type: NodePort}}}
    back to cluster IP: {PATCH: ./web, as: merge, body: {spec: {type: ClusterIP}}}
    to external name: {PATCH: ./web, as: merge, body: {spec: {type: ExternalName, externalName: a.b}}}
    to external name without address: {PATCH: ./web, as: merge, body: {spec: {type: ExternalName, externalName: a.b, clusterIP: null, clusterIPs: null}}}
    deleted: {DELETE: ./web}

  endpoints:
    at: /api/v1/namespaces/${ns}/endpoints
    created: {POST: , body: endpoints}
    no subsets: {POST: , body: endpoints, set: {metadata/name: none}, drop: [subsets]}
    no addresses: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: []}}
    no address: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{}]}}
    bad address: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: nonsense}]}}
    loopback: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 127.0.0.1}]}}
    link local: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 169.254.1.1}]}}
    unspecified: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 0.0.0.0}]}}
    multicast: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 224.0.0.1}]}}
    host name: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 10.1.1.1, hostname: a.b}]}}
    node name: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/addresses: [{ip: 10.1.1.1, nodeName: Not_Good}]}}
    unnamed ports: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/ports: [{port: 1}, {port: 2}]}}
    port zero: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/ports: [{port: 0}]}}
    protocol: {POST: , body: endpoints, set: {metadata/name: x, subsets/0/ports: [{port: 1, protocol: X}]}}

  endpoint-slices:
    at: /apis/discovery.k8s.io/v1/namespaces/${ns}/endpointslices
    created: {POST: , body: slice}
    no address type: {POST: , body: slice, set: {metadata/name: x}, drop: [addressType]}
    address type: {POST: , body: slice, set: {metadata/name: x, addressType: IPv5}}
    no addresses: {POST: , body: slice, set: {metadata/name: x, endpoints: [{addresses: []}]}}
    address of other family: {POST: , body: slice, set: {metadata/name: x, endpoints: [{addresses: ["::1"]}]}}
    bad address: {POST: , body: slice, set: {metadata/name: x, endpoints: [{addresses: [nonsense]}]}}
    loopback: {POST: , body: slice, set: {metadata/name: x, endpoints: [{addresses: [127.0.0.1]}]}}
    host name: {POST: , body: slice, set: {metadata/name: x, endpoints: [{addresses: [10.1.1.1], hostname: A}]}}
    any port number: {POST: , body: slice, set: {metadata/name: y, ports: [{name: a, port: 70000}, {name: b}]}}
    same port names: {POST: , body: slice, set: {metadata/name: x, ports: [{name: a, port: 1}, {name: a, port: 2}]}}
    port name: {POST: , body: slice, set: {metadata/name: x, ports: [{name: A_, port: 1}]}}
    protocol: {POST: , body: slice, set: {metadata/name: x, ports: [{port: 1, protocol: X}]}}
    changed address type: {PUT: ./web, body: slice, set: {addressType: IPv6, endpoints: []}}

  ingresses:
    at: /apis/networking.k8s.io/v1/namespaces/${ns}/ingresses
    created: {POST: , body: ingress}
    nothing: {POST: , body: ingress, set: {metadata/name: x, spec: {}}}
    default backend: {POST: , body: ingress, set: {metadata/name: default, spec: {defaultBackend: {service: {name: web, port: {name: http}}}}}}
    host is an address: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/host: 1.2.3.4}}
    host: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/host: "a b"}}
    wildcard host: {POST: , body: ingress, set: {metadata/name: wild, spec/rules/0/host: "*.example.com"}}
    bad wildcard: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/host: "a.*.example.com"}}
    no paths: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths: []}}
    no path type: {POST: , body: ingress, set: {metadata/name: x}, drop: [spec/rules/0/http/paths/0/pathType]}
    path type: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/pathType: Regex}}
    relative path: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/path: a}}
    path with dots: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/path: /a/../b}}
    path ends in dots: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/path: /a/..}}
    path with slashes: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/path: /a//b}}
    no backend: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend: {}}}
    both backends: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend/resource: {apiGroup: a.b, kind: K, name: n}}}
    no service: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend/service/name: ""}}
    no port: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend/service/port: {}}}
    both ports: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend/service/port: {name: a, number: 1}}}
    port high: {POST: , body: ingress, set: {metadata/name: x, spec/rules/0/http/paths/0/backend/service/port: {number: 70000}}}
    tls host: {POST: , body: ingress, set: {metadata/name: x, spec/tls: [{hosts: ["a b"]}]}}
    class name: {POST: , body: ingress, set: {metadata/name: x, spec/ingressClassName: "A b"}}
    class: {POST: /apis/networking.k8s.io/v1/ingressclasses, body: {metadata: {name: ingresses-a}, spec: {controller: example.com/a}}}
    class without controller: {POST: /apis/networking.k8s.io/v1/ingressclasses, body: {metadata: {name: ingresses-b}, spec: {}}}
    class with short controller: {POST: /apis/networking.k8s.io/v1/ingressclasses, body: {metadata: {name: ingresses-b}, spec: {controller: a}}}
    class changed: {PATCH: /apis/networking.k8s.io/v1/ingressclasses/ingresses-a, as: merge, body: {spec: {controller: example.com/b}}}

  network-policies:
    at: /apis/networking.k8s.io/v1/namespaces/${ns}/networkpolicies
    created: {POST: , body: policy}
    egress: {POST: , body: policy, set: {metadata/name: egress, spec/egress: [{}]}}
    port: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/ports/0/port: 0}}
    port name: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/ports/0/port: Not_Good}}
    protocol: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/ports/0/protocol: X}}
    empty peer: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/from: [{}]}}
    block and pods: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/from/0/ipBlock: {cidr: 10.0.0.0/8}}}
    block: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/from/0: {ipBlock: {cidr: nonsense}}}}
    block without range: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/from/0: {ipBlock: {}}}}
    exception outside: {POST: , body: policy, set: {metadata/name: x, spec/ingress/0/from/0: {ipBlock: {cidr: 10.0.0.0/8, except: [11.0.0.0/16]}}}}
    selector: {POST: , body: policy, set: {metadata/name: x, spec/podSelector: {matchExpressions: [{key: a, operator: Like}]}}}
    type: {POST: , body: policy, set: {metadata/name: x, spec/policyTypes: [Sideways]}}
  health-check-ports:
    local: {POST: , body: service, set: {spec/type: LoadBalancer, spec/externalTrafficPolicy: Local}}
    to the policy Cluster: {PATCH: ./web, as: merge, body: {spec: {externalTrafficPolicy: Cluster}}}
    back to Local: {PATCH: ./web, as: merge, body: {spec: {externalTrafficPolicy: Local}}}
    to NodePort: {PATCH: ./web, as: merge, body: {spec: {type: NodePort}}}
    without node ports: {POST: , body: service, set: {metadata/name: direct, spec/type: LoadBalancer, spec/externalTrafficPolicy: Local, spec/allocateLoadBalancerNodePorts: false}}
    to ClusterIP: {PATCH: ./direct, as: merge, body: {spec: {type: ClusterIP}}}
