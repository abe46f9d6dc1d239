about: a stopped service is started
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: {wanted: true, active: false, inputs: ''}}
operations:
  - etcd:
      - systemctl restart etcd.service
