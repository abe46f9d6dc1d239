about: a master with separate services changes to one process for the control plane
groups: [masters]
data: {control_plane: single}
facts:
  Files:
    /etc/kubernetes/pki/signer-ca.key: {wanted: true, mode: '600', owner: kube-controller-manager, group: kube-controller-manager}
    /etc/kubernetes/controller-manager.kubeconfig: {wanted: true, mode: '600', owner: kube-controller-manager, group: kube-controller-manager}
    /etc/kubernetes/scheduler.kubeconfig: {wanted: true, mode: '600', owner: kube-scheduler, group: kube-scheduler}
    /etc/systemd/system/kube-apiserver.service: changed
    all: as wanted
  Units: {kube-apiserver.service: changed, all: as wanted}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/pki/signer-ca.key 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/controller-manager.kubeconfig 600 kube-apiserver:kube-apiserver
      - write /etc/kubernetes/scheduler.kubeconfig 600 kube-apiserver:kube-apiserver
  - Left to the rollout:
      - remove kube-controller-manager.service
      - remove kube-scheduler.service
      - restart kube-apiserver.service (its flags or files have changed)
