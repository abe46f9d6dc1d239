about: the first start of a member
groups: [masters]
facts:
  Files: {all: absent}
  Units: {all: absent}
operations:
  - Certificates:
      - write /etc/kubernetes/pki/etcd/ca.crt
      - write /etc/kubernetes/pki/etcd/server.crt
      - write /etc/kubernetes/pki/etcd/server.key 600 etcd:etcd
      - write /etc/kubernetes/pki/etcd/peer.crt
      - write /etc/kubernetes/pki/etcd/peer.key 600 etcd:etcd
  - etcd:
      - write /etc/systemd/system/etcd.service 600 root:root
      - systemctl --quiet --no-reload enable etcd.service
      - systemctl daemon-reload
      - systemctl restart etcd.service
