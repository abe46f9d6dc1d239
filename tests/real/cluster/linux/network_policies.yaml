# Policies for the tests with packets. They cover the cases of upstream's tests for network plugins.
#
# Pods a, b and c run in the namespaces x, y and z, with the labels `pod: a` and `ns: x`. They serve TCP and UDP on the
# ports 80 ("http") and 81 ("other"). Each case lists the specs of its policies. A policy is in namespace x, unless it
# has the key `in`.
no policies: []
deny all ingress: [{podSelector: {}}]
deny all egress: [{podSelector: {}, policyTypes: [Egress]}]
deny both directions: [{podSelector: {}, policyTypes: [Ingress, Egress]}]
deny ingress of one pod: [{podSelector: {matchLabels: {pod: a}}}]
allow all ingress: [{podSelector: {}}, {podSelector: {}, ingress: [{}]}]
allow all egress: [{podSelector: {}, policyTypes: [Egress]}, {podSelector: {}, policyTypes: [Egress], egress: [{}]}]
egress rules also deny ingress by default: [{podSelector: {}, egress: [{}]}]
from a pod of the same namespace: [{podSelector: {matchLabels: {pod: a}}, ingress: [{from: [{podSelector: {matchLabels: {pod: b}}}]}]}]
from all pods of the same namespace: [{podSelector: {}, ingress: [{from: [{podSelector: {}}]}]}]
from a namespace: [{podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {ns: y}}}]}]}]
from all namespaces: [{podSelector: {}, ingress: [{from: [{namespaceSelector: {}}]}]}]
from a pod of a namespace: [{podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {ns: y}}, podSelector: {matchLabels: {pod: a}}}]}]}]
from a pod or a namespace: [{podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {ns: y}}}, {podSelector: {matchLabels: {pod: b}}}]}]}]
from namespaces by expression:
- {podSelector: {}, ingress: [{from: [{namespaceSelector: {matchExpressions: [{key: ns, operator: NotIn, values: [x, y]}]}}]}]}
from pods by expression:
- {podSelector: {matchExpressions: [{key: pod, operator: In, values: [a, b]}]}, ingress: [{from: [{namespaceSelector: {}, podSelector: {matchExpressions: [{key: pod, operator: NotIn, values: [a]}]}}]}]}
nobody has the label: [{podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {pod: none}}}]}]}]
on a port: [{podSelector: {}, ingress: [{ports: [{port: 80}]}]}]
on a UDP port: [{podSelector: {}, ingress: [{ports: [{port: 80, protocol: UDP}]}]}]
on a port range: [{podSelector: {}, ingress: [{ports: [{port: 81, endPort: 90}]}]}]
on a named port: [{podSelector: {}, ingress: [{ports: [{port: http}]}]}]
on all ports of a protocol: [{podSelector: {}, ingress: [{ports: [{protocol: UDP}]}]}]
on SCTP: [{podSelector: {}, ingress: [{ports: [{port: 80, protocol: SCTP}]}]}]
on different ports for different pods:
- podSelector: {}
  ingress:
  - {from: [{podSelector: {matchLabels: {pod: a}}}], ports: [{port: 80}]}
  - {from: [{namespaceSelector: {matchLabels: {ns: y}}}], ports: [{port: 81}]}
policies add up:
- {podSelector: {matchLabels: {pod: a}}, ingress: [{from: [{podSelector: {matchLabels: {pod: b}}}], ports: [{port: 80}]}]}
- {podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {ns: z}}}], ports: [{port: 80, endPort: 81}]}]}
to a pod: [{podSelector: {}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {pod: b}}}]}]}]
to a namespace: [{podSelector: {matchLabels: {pod: a}}, policyTypes: [Egress], egress: [{to: [{namespaceSelector: {matchLabels: {ns: y}}}]}]}]
to a port: [{podSelector: {}, policyTypes: [Egress], egress: [{ports: [{port: 81, protocol: UDP}, {port: 80}]}]}]
to a named port: [{podSelector: {}, policyTypes: [Egress], egress: [{to: [{namespaceSelector: {matchLabels: {ns: y}}}], ports: [{port: other}]}]}]
to a named port of everyone: [{podSelector: {}, policyTypes: [Egress], egress: [{ports: [{port: http, protocol: UDP}]}]}]
from an IP block: [{podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 10.244.1.0/24}}, {ipBlock: {cidr: 'fd00:244:2::/64'}}]}]}]
from an IP block with exceptions:
- {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.244.1.0/28, 10.244.2.0/24]}}]}]}
to an IP block with exceptions:
- {podSelector: {}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 10.244.0.0/16, except: [10.244.1.11/32]}}, {ipBlock: {cidr: 'fd00::/16', except: ['fd00:244:2::/64']}}]}]}
an exception that another policy allows:
- {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 10.244.0.0/16, except: [10.244.1.0/24]}}]}]}
- {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 10.244.1.11/32}}]}]}
both directions in two namespaces:
- {podSelector: {matchLabels: {pod: a}}, egress: [{to: [{namespaceSelector: {matchLabels: {ns: y}}}], ports: [{port: 80}]}]}
- {in: y, podSelector: {matchLabels: {pod: b}}, ingress: [{from: [{namespaceSelector: {matchLabels: {ns: x}}}]}]}
deny everything everywhere:
- {podSelector: {}, policyTypes: [Ingress, Egress]}
- {in: y, podSelector: {}, policyTypes: [Ingress, Egress]}
- {in: z, podSelector: {}, policyTypes: [Ingress, Egress]}
