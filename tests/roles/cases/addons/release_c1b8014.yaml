about: the manifest and the permissions of a user that could change every node are removed
groups: [masters]
facts:
  Files: {/etc/kubernetes/manifests.d/flannel.yaml: left over, /etc/kubernetes/manifests.d/removed.yaml: absent, all: as wanted}
  UnappliedObjects: [ClusterRoleBinding/flannel, ClusterRole/flannel]
operations:
  - Manifests:
      - write /etc/kubernetes/manifests.d/removed.yaml 600 root:root
      - rm -f /etc/kubernetes/manifests.d/flannel.yaml
  - Objects:
      - apply /etc/kubernetes/manifests.d/administrators.yaml /etc/kubernetes/manifests.d/masters.yaml /etc/kubernetes/manifests.d/removed.yaml /etc/kubernetes/manifests.d/dns.yaml /etc/kubernetes/manifests.d/local-path.yaml /etc/kubernetes/manifests.d/load-balancer.yaml /etc/kubernetes/manifests.d/gateway-api.yaml /etc/kubernetes/manifests.d/ingress.yaml /etc/kubernetes/manifests.d/metrics.yaml /etc/kubernetes/manifests.d/service-sla.yaml /etc/kubernetes/manifests.d/monitoring.yaml /etc/kubernetes/manifests.d/agent.yaml /etc/kubernetes/manifests.d/kubeadm.yaml
