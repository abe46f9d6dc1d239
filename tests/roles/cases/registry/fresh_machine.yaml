about: the cluster gets a registry
groups: [masters]
data: {registry: true}
facts:
  MissingPackages: all
  Files: {all: absent}
  Units: {all: absent}
  CommandSucceeds: {all: false}
operations:
  - The registry's package:
      - finish an interrupted dpkg
      - apt-get update
      - install docker-registry
  - The registry's configuration:
      - write /etc/docker/registry/config.yml 600 docker-registry:docker-registry
      - write /etc/kubernetes/pki/registry.crt
      - write /etc/kubernetes/pki/registry.key 600 docker-registry:docker-registry
  - Registry:
      - write /etc/systemd/system/docker-registry.service 600 root:root
      - systemctl --quiet --no-reload enable docker-registry.service
      - systemctl daemon-reload
      - systemctl restart docker-registry.service
  - The registry is healthy:
      - wait up to 60 s for docker-registry.service
