about: Debian's package has started its own service, without certificates
groups: [masters]
data: {registry: true}
facts:
  MissingPackages: []
  Files: {all: as wanted}
  Units: {docker-registry.service: {wanted: true, inputs: ''}}
  CommandSucceeds: {all: true}
operations:
  - Registry:
      - systemctl restart docker-registry.service
