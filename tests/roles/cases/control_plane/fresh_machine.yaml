about: the first start of apiserver, controller manager and scheduler
groups: [masters]
facts:
  Files: {all: absent}
  Units: {all: absent}
  CommandSucceeds: {all: false}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/pki/apiserver.crt
      - write /etc/kubernetes/pki/apiserver.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/etcd/ca.crt
      - write /etc/kubernetes/pki/apiserver-etcd-client.crt
      - write /etc/kubernetes/pki/apiserver-etcd-client.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/apiserver-kubelet-client.crt
      - write /etc/kubernetes/pki/apiserver-kubelet-client.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/front-proxy-ca.crt
      - write /etc/kubernetes/pki/front-proxy-client.crt
      - write /etc/kubernetes/pki/front-proxy-client.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/sa.pub
      - write /etc/kubernetes/pki/sa.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/trusted-ca.crt
      - write /etc/kubernetes/encryption.yaml 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/audit-policy.yaml 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/pki/signer-ca.crt
      - write /etc/kubernetes/pki/signer-ca.key 600 kube-controller-manager:kube-controller-manager
      - write /etc/kubernetes/controller-manager.kubeconfig 600 kube-controller-manager:kube-controller-manager
      - write /etc/kubernetes/scheduler.kubeconfig 600 kube-scheduler:kube-scheduler
  - kube-apiserver:
      - write /etc/systemd/system/kube-apiserver.service 600 root:root
      - systemctl --quiet --no-reload enable kube-apiserver.service
      - systemctl daemon-reload
      - systemctl restart kube-apiserver.service
  - etcd and kube-apiserver are well:
      - wait up to 120 s for etcd.service kube-apiserver.service
  - kube-controller-manager and kube-scheduler:
      - write /etc/systemd/system/kube-controller-manager.service 600 root:root
      - write /etc/systemd/system/kube-scheduler.service 600 root:root
      - systemctl --quiet --no-reload enable kube-controller-manager.service kube-scheduler.service
      - systemctl daemon-reload
      - systemctl restart kube-controller-manager.service kube-scheduler.service
