about: units of an earlier release were readable for all users; their mode changes and nothing restarts
groups: [masters]
facts:
  Files: {/etc/systemd/system/kube-apiserver.service: {wanted: true, mode: '644'}, all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - kube-apiserver:
      - write /etc/systemd/system/kube-apiserver.service 600 root:root
      - systemctl daemon-reload
