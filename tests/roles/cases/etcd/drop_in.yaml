about: a running service restarts if it has a drop-in
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: {wanted: true, drop_ins: [[/etc/systemd/system/etcd.service.d/a.conf, false]]}}
operations:
  - Left to the rollout:
      - restart etcd.service (it has a drop-in)
