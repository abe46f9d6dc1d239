about: on Debian 13, the program `docker` has its own package
groups: [workers]
data: {runtime: docker, os_release: debian 13}
facts:
  MissingPackages: [docker.io, docker-cli]
  Files: {/etc/containerd/config.toml: as wanted, /etc/systemd/system/containerd.service: as wanted, all: absent}
  Units: {containerd.service: as wanted, all: absent}
  CommandSucceeds: {ctr version: true, docker version: false}
  DockerImages: {}
operations:
  - The runtime's packages:
      - finish an interrupted dpkg
      - apt-get update
      - install docker.io docker-cli
  - Docker's configuration:
      - write /etc/docker/daemon.json 600 root:root
  - Docker:
      - write /etc/systemd/system/docker.service 600 root:root
      - write /etc/systemd/system/cri-dockerd.service 600 root:root
      - systemctl --quiet --no-reload enable docker.service cri-dockerd.service
      - systemctl daemon-reload
      - systemctl restart docker.service cri-dockerd.service
  - Docker is healthy:
      - wait up to 60 s for docker.service cri-dockerd.service
  - Images:
      - load busybox.tar
