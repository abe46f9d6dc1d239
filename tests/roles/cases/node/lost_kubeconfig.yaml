about: a deleted kubeconfig is written again; the process has read the same one, so it does not restart
groups: [workers]
facts:
  Files: {/etc/kubernetes/kube-proxy.kubeconfig: absent, all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/kube-proxy.kubeconfig 600 root:root
