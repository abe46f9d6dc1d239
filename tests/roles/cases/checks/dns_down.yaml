about: the node is Ready, but DNS does not respond
groups: [workers]
facts:
  CommandSucceeds: {kubelet.service node worker-1: true, kube-proxy.service dns 10.96.0.10 kubernetes.default.svc.cluster.local 10.96.0.1: false}
operations:
  - The cluster's DNS answers by its Service address:
      - wait up to 90 s for kube-proxy.service
