about: a new add-on image changes the manifests of its pods
groups: [masters]
arguments: {image: 'docker.io/k8sfromscratch/addons:2'}
facts:
  Files: {/etc/kubernetes/manifests.d/dns.yaml: changed, /etc/kubernetes/manifests.d/local-path.yaml: changed, /etc/kubernetes/manifests.d/ingress.yaml: changed, all: as wanted}
  UnappliedObjects: [/etc/kubernetes/manifests.d/dns.yaml]
operations:
  - Manifests:
      - write /etc/kubernetes/manifests.d/dns.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/local-path.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/ingress.yaml 600 root:root
  - Objects:
      - apply /etc/kubernetes/manifests.d/administrators.yaml /etc/kubernetes/manifests.d/masters.yaml /etc/kubernetes/manifests.d/dns.yaml /etc/kubernetes/manifests.d/local-path.yaml /etc/kubernetes/manifests.d/load-balancer.yaml /etc/kubernetes/manifests.d/gateway-api.yaml /etc/kubernetes/manifests.d/ingress.yaml /etc/kubernetes/manifests.d/metrics.yaml /etc/kubernetes/manifests.d/service-sla.yaml /etc/kubernetes/manifests.d/monitoring.yaml /etc/kubernetes/manifests.d/agent.yaml /etc/kubernetes/manifests.d/kubeadm.yaml
