about: a new version of the project restarts all three services
groups: [workers]
arguments: {wheel: wheel-2}
facts:
  Files: {/etc/systemd/system/kubelet.service: changed, /etc/systemd/system/kube-proxy.service: changed, /etc/systemd/system/flanneld.service: changed, all: as wanted}
  Units: {all: changed}
operations:
  - Left to the rollout:
      - restart kubelet.service (its flags or files have changed)
      - restart kube-proxy.service (its flags or files have changed)
      - restart flanneld.service (its flags or files have changed)
