about: a renewed client certificate restarts the service that reads it
groups: [masters]
facts:
  Files: {/etc/kubernetes/scheduler.kubeconfig: changed, /etc/systemd/system/kube-scheduler.service: changed, all: as wanted}
  Units: {kube-scheduler.service: changed, all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/scheduler.kubeconfig 600 kube-scheduler:kube-scheduler
  - Left to the rollout:
      - restart kube-scheduler.service (its flags or files have changed)
