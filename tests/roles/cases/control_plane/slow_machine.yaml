about: a machine without KVM gets five times as much time
groups: [masters]
data: {patience: 5}
facts:
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: false}
operations:
  - etcd and kube-apiserver are well:
      - wait up to 600 s for etcd.service kube-apiserver.service
