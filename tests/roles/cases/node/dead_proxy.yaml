about: kube-proxy was killed and systemd does not restart it
groups: [workers]
facts:
  Files: {all: as wanted}
  Units: {kube-proxy.service: {wanted: true, active: false, inputs: ''}, all: as wanted}
  CommandSucceeds: {10256/livez: false}
operations:
  - kubelet, kube-proxy and flannel:
      - systemctl restart kube-proxy.service
  - kubelet, kube-proxy and flannel are healthy:
      - wait up to 180 s for kubelet.service flanneld.service kube-proxy.service
