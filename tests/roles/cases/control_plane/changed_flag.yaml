about: another range of node ports restarts only the apiserver
groups: [masters]
data: {node_port_range: 31000-31999}
facts:
  Files: {/etc/systemd/system/kube-apiserver.service: changed, all: as wanted}
  Units: {kube-apiserver.service: changed, all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - kube-apiserver:
      - write /etc/systemd/system/kube-apiserver.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart kube-apiserver.service
