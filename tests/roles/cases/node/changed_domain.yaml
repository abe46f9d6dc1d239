about: a changed cluster domain restarts only the kubelet
groups: [workers]
data: {cluster_domain: other.local}
facts:
  Files: {/etc/systemd/system/kubelet.service: changed, all: as wanted}
  Units: {kubelet.service: changed, all: as wanted}
operations:
  - Left to the rollout:
      - restart kubelet.service (its flags or files have changed)
