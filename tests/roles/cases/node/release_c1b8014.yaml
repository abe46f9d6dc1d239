about: the kubeconfig of a user that could change every node is removed, and flanneld restarts with other identities
groups: [workers]
facts:
  Files: {/etc/kubernetes/flannel.kubeconfig: left over, /etc/systemd/system/flanneld.service: changed, all: as wanted}
  Units: {flanneld.service: changed, all: as wanted}
operations:
  - Certificates and kubeconfigs:
      - rm -f /etc/kubernetes/flannel.kubeconfig
  - Left to the rollout:
      - restart flanneld.service (its flags or files have changed)
