about: containerd runs from its configuration and has the images
groups: [workers]
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations: []
