about: users can sign in with the issuer of a configuration file
groups: [masters]
data: {authentication_config: inventories/example_authentication.yaml}
facts:
  Files:
    /etc/kubernetes/authentication.yaml: absent
    /etc/systemd/system/kube-apiserver.service: changed
    all: as wanted
  Units: {kube-apiserver.service: changed, all: as wanted}
operations:
  - Certificates and kubeconfigs: [write /etc/kubernetes/authentication.yaml 600 kube-apiserver:kube-apiserver]
  - Left to the rollout:
      - restart kube-apiserver.service (its flags or files have changed)
