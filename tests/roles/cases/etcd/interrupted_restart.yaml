about: a run ended after writing the unit and before the restart, so the process has old inputs
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: changed}
operations:
  - Left to the rollout:
      - restart etcd.service (its flags or files have changed)
