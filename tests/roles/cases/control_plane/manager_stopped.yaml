about: only the stopped one of two services is started
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {kube-controller-manager.service: {wanted: true, active: false, inputs: ''}, all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - kube-controller-manager and kube-scheduler:
      - systemctl restart kube-controller-manager.service
