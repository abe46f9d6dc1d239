about: a changed cluster domain restarts only the kubelet
groups: [workers]
data: {cluster_domain: other.local}
facts:
  Files: {/etc/systemd/system/kubelet.service: changed, all: as wanted}
  Units: {kubelet.service: changed, all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - kubelet, kube-proxy and flannel:
      - write /etc/systemd/system/kubelet.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart kubelet.service
