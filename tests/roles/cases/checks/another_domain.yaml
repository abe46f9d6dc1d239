about: the DNS query contains the cluster's own domain
groups: [workers]
data: {cluster_domain: other.local}
facts:
  CommandSucceeds: {kubernetes.default.svc.other.local: false, kubelet.service node: true}
operations:
  - The cluster's DNS answers by its Service address:
      - wait up to 90 s for kube-proxy.service
