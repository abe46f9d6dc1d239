about: an image has the same name and other content
groups: [workers]
facts:
  MissingPackages: []
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:0', docker.io/library/other:1: 'sha256:9'}
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Images:
      - import busybox.tar
