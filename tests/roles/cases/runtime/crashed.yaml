about: containerd is stopped
groups: [workers]
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {all: as wanted}
  Units: {containerd.service: {wanted: true, active: false, inputs: ''}}
  CommandSucceeds: {ctr version: false}
operations:
  - containerd:
      - systemctl restart containerd.service
  - containerd is healthy:
      - wait up to 60 s for containerd.service
