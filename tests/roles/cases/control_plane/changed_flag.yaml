about: another range of node ports restarts only the apiserver
groups: [masters]
data: {node_port_range: 31000-31999}
facts:
  Files: {/etc/systemd/system/kube-apiserver.service: changed, all: as wanted}
  Units: {kube-apiserver.service: changed, all: as wanted}
operations:
  - Left to the rollout:
      - restart kube-apiserver.service (its flags or files have changed)
