about: the key that signs service account tokens became readable for all users; its mode is corrected
groups: [masters]
facts:
  Files: {/etc/kubernetes/pki/sa.key: {wanted: true, mode: '644', owner: root, group: root}, all: as wanted}
  Units: {all: as wanted}
  CommandSucceeds: {all: true}
operations:
  - Certificates and kubeconfigs:
      - write /etc/kubernetes/pki/sa.key 600 kube-apiserver:kube-apiserver
