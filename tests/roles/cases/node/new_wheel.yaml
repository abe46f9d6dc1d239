about: a new version of the project restarts all three services
groups: [workers]
arguments: {wheel: wheel-2}
facts:
  Files: {/etc/systemd/system/kubelet.service: changed, /etc/systemd/system/kube-proxy.service: changed, /etc/systemd/system/flanneld.service: changed, all: as wanted}
  Units: {all: changed}
  CommandSucceeds: {all: true}
operations:
  - kubelet, kube-proxy and flannel:
      - write /etc/systemd/system/kubelet.service 600 root:root
      - write /etc/systemd/system/kube-proxy.service 600 root:root
      - write /etc/systemd/system/flanneld.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart kubelet.service kube-proxy.service flanneld.service
