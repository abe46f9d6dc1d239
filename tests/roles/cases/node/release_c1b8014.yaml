about: the kubeconfig of a user that could change every node is removed, and flanneld restarts with other identities
groups: [workers]
facts:
  Files: {/etc/kubernetes/flannel.kubeconfig: left over, /etc/systemd/system/flanneld.service: changed, all: as wanted}
  Units: {flanneld.service: changed, all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Certificates and kubeconfigs:
      - rm -f /etc/kubernetes/flannel.kubeconfig
  - kubelet, kube-proxy and flannel:
      - write /etc/systemd/system/flanneld.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart flanneld.service
