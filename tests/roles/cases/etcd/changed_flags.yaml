about: a changed unit is written, and its service restarts
groups: [masters]
facts:
  Files: {/etc/systemd/system/etcd.service: changed, all: as wanted}
  Units: {etcd.service: changed}
operations:
  - etcd:
      - write /etc/systemd/system/etcd.service 600 root:root
      - systemctl daemon-reload
      - systemctl restart etcd.service
