about: a changed unit is written, and its service restarts
groups: [masters]
facts:
  Files: {/etc/systemd/system/etcd.service: changed, all: as wanted}
  Units: {etcd.service: changed}
operations:
  - Left to the rollout:
      - restart etcd.service (its flags or files have changed)
