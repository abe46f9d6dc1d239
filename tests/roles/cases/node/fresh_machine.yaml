about: the first start of a node's three services
groups: [workers]
facts:
  Files: {all: absent}
  Units: {all: absent}
  CommandSucceeds: {all: false}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/pki/kubelet.crt
      - write /etc/kubernetes/pki/kubelet.key 600 root:root
      - write /etc/kubernetes/kubelet.kubeconfig 600 root:root
      - write /etc/kubernetes/kube-proxy.kubeconfig 600 root:root
  - kubelet, kube-proxy and flannel:
      - write /etc/systemd/system/kubelet.service 600 root:root
      - write /etc/systemd/system/kube-proxy.service 600 root:root
      - write /etc/systemd/system/flanneld.service 600 root:root
      - systemctl --quiet --no-reload enable kubelet.service kube-proxy.service flanneld.service
      - systemctl daemon-reload
      - systemctl restart kubelet.service kube-proxy.service flanneld.service
  - kubelet, kube-proxy and flannel are healthy:
      - wait up to 180 s for kubelet.service flanneld.service kube-proxy.service
