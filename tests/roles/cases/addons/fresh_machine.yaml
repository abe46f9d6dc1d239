about: manifests and objects are missing
groups: [masters]
facts:
  Files: {all: absent}
  UnappliedObjects: [nothing yet]
operations:
  - Manifests:
      - write /usr/local/lib/k8sfromscratch/apply.py 755 root:root
      - write /etc/kubernetes/admin.conf 600 root:root
      - write /etc/kubernetes/super-admin.conf 600 root:root
      - write /etc/kubernetes/manifests.d/administrators.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/masters.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/dns.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/local-path.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/load-balancer.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/gateway-api.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/ingress.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/metrics.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/service-sla.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/monitoring.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/agent.yaml 600 root:root
      - write /etc/kubernetes/manifests.d/kubeadm.yaml 600 root:root
  - Objects:
      - apply /etc/kubernetes/manifests.d/administrators.yaml /etc/kubernetes/manifests.d/masters.yaml /etc/kubernetes/manifests.d/dns.yaml /etc/kubernetes/manifests.d/local-path.yaml /etc/kubernetes/manifests.d/load-balancer.yaml /etc/kubernetes/manifests.d/gateway-api.yaml /etc/kubernetes/manifests.d/ingress.yaml /etc/kubernetes/manifests.d/metrics.yaml /etc/kubernetes/manifests.d/service-sla.yaml /etc/kubernetes/manifests.d/monitoring.yaml /etc/kubernetes/manifests.d/agent.yaml /etc/kubernetes/manifests.d/kubeadm.yaml
  - The administrator's kubeconfig:
      - write_on_control_host admin.kubeconfig 600
