about: the mode of a readable key is corrected; the process does not restart because the key is the same
groups: [masters]
facts:
  Files: {/etc/kubernetes/pki/etcd/server.key: {wanted: true, mode: '644'}, all: as wanted}
  Units: {all: as wanted}
operations:
  - Certificates:
      - write /etc/kubernetes/pki/etcd/server.key 600 etcd:etcd
