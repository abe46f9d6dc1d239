about: one of two images is missing
groups: [workers]
arguments: {images: {busybox: 'sha256:1', pause: 'sha256:2'}}
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Images:
      - import pause.tar
