about: the service runs but is not enabled for the next boot
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: {wanted: true, enabled: false}}
operations:
  - etcd:
      - systemctl --quiet --no-reload enable etcd.service
      - systemctl daemon-reload
