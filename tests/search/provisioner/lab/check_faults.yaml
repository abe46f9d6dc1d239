# Faults that `test_lab_check.py` plants. Each has a shell command for the first worker or the arguments of kubectl, the
# beginning of the only failure that `kfs cluster check` may report, and the repair.

another network plugin has left its file:
  on worker: true
  plant: >-
    echo '{"name": "old", "cniVersion": "0.3.1", "plugins": [{"type": "calico"}]}' >/etc/cni/net.d/10-calico.conflist
  cause: a pod does not start on worker-1 .*failed to find plugin .*10-calico.conflist.* remove it
  repair: rm /etc/cni/net.d/10-calico.conflist
a firewall drops the overlay's packets:
  on worker: true
  plant: nft 'table inet fault { chain input { type filter hook input priority 0; udp dport 8472 drop; }; }'
  cause: "worker-1: UDP 8472 from .* to worker-1 is blocked; the firewall of worker-1 has .*udp dport 8472 drop"
  repair: nft delete table inet fault
the table of a VPN takes the pods' packets:
  on worker: true
  plant: >-
    ip link add vpn0 up type veth peer name vpn1 && ip link set vpn1 up &&
    ip route add 10.244.0.0/16 dev vpn0 table 52 && ip rule add priority 5270 lookup 52
  cause: worker-1.*the routing table 52 sends the packets for pods to vpn0
  repair: ip rule delete priority 5270 && ip link delete vpn0
one machine has a small MTU:
  on worker: true
  plant: ip link set $(basename /sys/class/net/flannel.1/lower_* | cut -c7-) mtu 1300
  cause: "worker-1: packets of full size .* has the MTU 1300 instead of 1500"
  repair: ip link set $(basename /sys/class/net/flannel.1/lower_* | cut -c7-) mtu 1500
the directory of the pods' logs is read-only:
  on worker: true
  plant: mount --bind -o ro /var/log/pods /var/log/pods
  cause: "worker-1: /var/log/pods is on a read-only file system"
  repair: umount --lazy /var/log/pods
a NetworkPolicy closes kube-system:
  plant: create -f-
  manifest:
    apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata: {name: deny-all, namespace: kube-system}
    spec: {podSelector: {}, policyTypes: [Ingress]}
  cause: pods on .* cannot resolve the name of a Service .* NetworkPolicy deny-all
  repair: delete -f-
the DNS server forwards to a dead address:
  plant: create -f-
  manifest:
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: coredns-custom, namespace: kube-system}
    data:
      dead.server: |
        example.com:53 {
            forward . 192.0.2.1
        }
  cause: pods on .* cannot resolve outside names
  repair: delete -f-
a quota allows no pod in the namespace default:
  plant: create quota none --hard=pods=0 --namespace=default
  cause: "the API does not accept a pod in the namespace default .*exceeded quota: none"
  repair: delete quota none --namespace=default
a webhook cannot be reached:
  plant: create -f-
  manifest:
    apiVersion: admissionregistration.k8s.io/v1
    kind: MutatingWebhookConfiguration
    metadata: {name: closed}
    webhooks:
    - name: closed.example.com
      admissionReviewVersions: [v1]
      sideEffects: None
      clientConfig: {url: "https://127.0.0.1:1"}
      rules: [{apiGroups: [apps], apiVersions: [v1], resources: [deployments], operations: [CREATE]}]
  cause: the API does not accept a Deployment .*closed.example.com
  repair: delete -f-
the default class has no provisioner:
  plant: create -f-
  manifest:
    apiVersion: storage.k8s.io/v1
    kind: StorageClass
    metadata: {name: cloud, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
    provisioner: disks.example.com
  cause: a pod gets no usable volume of the default class cloud with the provisioner disks.example.com
  repair: delete -f-
