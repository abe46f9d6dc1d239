about: a running service restarts if its process has other flags than its unit
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {etcd.service: {wanted: true, command: [/opt/k8sfromscratch/bin/python, -m, other]}}
operations:
  - Left to the rollout:
      - restart etcd.service (its process has other flags than its unit)
