about: all services run but etcd does not respond, so the role waits
groups: [masters]
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: false}
operations:
  - etcd and kube-apiserver are well:
      - wait up to 120 s for etcd.service kube-apiserver.service
