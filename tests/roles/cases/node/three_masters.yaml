about: with several masters, a worker gets a load balancer for the apiservers
groups: [workers]
cluster: {masters: 3}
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
  - apiserver-balancer:
      - write /etc/systemd/system/apiserver-balancer.service 600 root:root
      - systemctl --quiet --no-reload enable apiserver-balancer.service
      - systemctl daemon-reload
      - systemctl restart apiserver-balancer.service
  - An apiserver is reachable:
      - wait up to 60 s for apiserver-balancer.service
  - kubelet, kube-proxy and flannel:
      - write /etc/systemd/system/kubelet.service 600 root:root
      - write /etc/systemd/system/kube-proxy.service 600 root:root
      - write /etc/systemd/system/flanneld.service 600 root:root
      - systemctl --quiet --no-reload enable kubelet.service kube-proxy.service flanneld.service
      - systemctl daemon-reload
      - systemctl restart kubelet.service kube-proxy.service flanneld.service
  - kubelet, kube-proxy and flannel are healthy:
      - wait up to 180 s for kubelet.service flanneld.service kube-proxy.service
