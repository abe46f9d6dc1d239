about: a user deleted the DNS Service; the manifests exist, the object does not
groups: [masters]
facts:
  Files: {all: as wanted}
  UnappliedObjects: [/etc/kubernetes/manifests.d/dns.yaml]
operations:
  - Objects:
      - apply /etc/kubernetes/manifests.d/administrators.yaml /etc/kubernetes/manifests.d/masters.yaml /etc/kubernetes/manifests.d/dns.yaml /etc/kubernetes/manifests.d/local-path.yaml /etc/kubernetes/manifests.d/load-balancer.yaml /etc/kubernetes/manifests.d/gateway-api.yaml /etc/kubernetes/manifests.d/ingress.yaml /etc/kubernetes/manifests.d/metrics.yaml /etc/kubernetes/manifests.d/service-sla.yaml /etc/kubernetes/manifests.d/monitoring.yaml /etc/kubernetes/manifests.d/agent.yaml /etc/kubernetes/manifests.d/kubeadm.yaml
