about: an earlier release left a registry's key readable, in a directory that containerd no longer uses
groups: [workers]
facts:
  MissingPackages: []
  ReadableFiles: [/etc/containerd/registries-0123456789ab/registry.example.com/client.key]
  ContainerdImages: {docker.io/library/busybox:latest: 'sha256:1'}
  Files: {all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Credentials of registries are private:
      - chmod go= /etc/containerd/registries-0123456789ab/registry.example.com/client.key
