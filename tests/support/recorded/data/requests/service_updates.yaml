# Updates of Services: which allocated values they keep, and which fields a new type drops.
# The comparison hides a node port that its request does not contain. The annotation `shown` makes these visible.
at: /api/v1/namespaces/${ns}/services
objects:
  service:
    metadata: {name: a, annotations: {shown: "30011 30012 30013"}}
scenarios:
  kept-node-ports:
    shared by two ports: {POST: , body: service, set: {spec: {type: NodePort, ports: [{name: a, port: 80, nodePort: 30011}, {name: b, port: 81, protocol: UDP, nodePort: 30011}]}}, keep: [spec]}
    created: {POST: , body: service, set: {spec: {type: NodePort, ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    other number: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: a, port: 81}]}}, keep: [spec]}
    second protocol: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: a, port: 81}, {name: b, port: 81, protocol: UDP}]}}, keep: [spec]}
    moved: {PUT: ./a, body: service, set: {spec: {type: NodePort, ports: [{name: a, port: 81}, {name: c, port: 82, nodePort: 30011}]}}, keep: [spec]}
    other name: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: d, port: 82}]}}, keep: [spec]}
    cluster IP with a new node port: {PATCH: ./a, as: merge, body: service, set: {spec: {type: ClusterIP, ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    deleted: {DELETE: ./a, keep: [kind]}
  unallocated-node-ports:
    created: {POST: , body: service, set: {spec: {type: LoadBalancer, ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    no allocation: {PATCH: ./a, as: merge, body: service, set: {spec: {allocateLoadBalancerNodePorts: false}}, keep: [spec]}
    omitted: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: a, port: 80}]}}, keep: [spec]}
    chosen: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    cluster IP: {PATCH: ./a, as: merge, body: service, set: {spec: {type: ClusterIP}}, keep: [spec]}
    deleted: {DELETE: ./a, keep: [kind]}
  load-balancer-updates:
    health check on a node port: {POST: , body: service, set: {spec: {type: LoadBalancer, externalTrafficPolicy: Local, healthCheckNodePort: 30011, ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    created: {POST: , body: service, set: {spec: {type: LoadBalancer, externalTrafficPolicy: Local, healthCheckNodePort: 30012, loadBalancerClass: a.io/b, externalIPs: [192.0.2.1], ports: [{name: a, port: 80, nodePort: 30011}]}}, keep: [spec]}
    external name with an address: {PUT: "./a?dryRun=All", body: service, set: {spec: {type: ExternalName, externalName: example.com, clusterIP: 10.96.0.8}}, keep: [kind]}
    two faults: {PATCH: ./a, as: merge, body: {spec: {ipFamilyPolicy: RequireDualStack, healthCheckNodePort: 30013}}}
    other class: {PATCH: ./a, as: merge, body: service, set: {spec: {loadBalancerClass: a.io/c}}, keep: [spec]}
    other health check: {PATCH: ./a, as: merge, body: service, set: {spec: {healthCheckNodePort: 30013}}, keep: [spec]}
    omitted health check: {PATCH: ./a, as: merge, body: service, set: {spec: {healthCheckNodePort: null}}, keep: [spec]}
    node port on the health check: {PATCH: ./a, as: merge, body: service, set: {spec: {ports: [{name: a, port: 80, nodePort: 30012}]}}, keep: [spec]}
    external name: {PATCH: ./a, as: merge, body: service, set: {spec: {type: ExternalName, externalName: example.com}}, keep: [spec]}
    deleted: {DELETE: ./a, keep: [kind]}
