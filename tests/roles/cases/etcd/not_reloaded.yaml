about: systemd has not read the changed unit
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: {wanted: true, needs_reload: true}}
operations:
  - etcd:
      - systemctl daemon-reload
