# Faults that `test_check.py` plants in a real lab. Each has the machine, a shell command or the arguments of kubectl, the
# cause that `kfs cluster check` must name as its only failure, and the repair. `apply` follows the printed advice.
# $MASTER, $WORKER1 and $WORKER2 are addresses. `drop HOOK RULE` adds a rule to the firewall, and the test removes it.

the overlay's port is blocked in one direction:
  machine: worker-2
  plant: drop input ip saddr $WORKER1 udp dport 8472 drop
  cause: "worker-2: UDP 8472 from worker-1 to worker-2 is blocked"
a link loses large packets:
  machine: worker-1
  plant: drop input ip saddr $WORKER2 meta length gt 1400 drop
  cause: 'worker-1: packets of full size \(1450 bytes\) from worker-2 to worker-1 are lost'
a firewall forwards nothing:
  machine: worker-2
  plant: drop forward drop
  cause: worker-2 does not forward the packets of pods
a firewall forwards no TCP from other nodes:
  machine: worker-2
  plant: drop forward ip saddr $(ip -4 route show dev flannel.1 | awk 'NR == 1 { print $1 }') tcp dport 8080 drop
  cause: "worker-2: TCP of the pods from .* to worker-2 is blocked"
a firewall drops the Services' addresses:
  machine: worker-1
  plant: drop prerouting ip daddr 10.96.0.0/16 drop
  cause: pods on worker-1 reach no Service
the kubelet's port is rejected:
  machine: worker-1
  plant: drop input ip saddr $MASTER tcp dport 10250 reject with tcp reset
  cause: "worker-1: TCP 10250 from master-1 to worker-1 is blocked"
the API's port is blocked:
  machine: master-1
  plant: drop input ip saddr $WORKER2 tcp dport 6443 ct state new drop
  cause: "worker-2: TCP 6443 from worker-2 to master-1 is blocked"
the kubelet is stopped:
  machine: worker-1
  plant: systemctl stop kubelet
  cause: kubelet.service on worker-1 is stopped
  repair: apply
containerd is stopped:
  machine: worker-2
  plant: systemctl stop containerd
  cause: containerd.service on worker-2 is stopped
  repair: apply
the scheduler hangs:
  machine: master-1
  plant: systemctl kill --signal=STOP kube-scheduler
  cause: kube-scheduler on master-1 runs, but is not healthy
  repair: systemctl restart kube-scheduler
etcd is stopped:
  machine: master-1
  plant: systemctl stop etcd
  cause: etcd.service on master-1 is stopped
  repair: apply
a unit has a wrong flag:
  machine: worker-1
  plant: >-
    sed -i s/--hostname-override/--by-hand/ /etc/systemd/system/kube-proxy.service && systemctl daemon-reload &&
    systemctl restart kube-proxy && until [ $(systemctl show --value -p NRestarts kube-proxy) -gt 2 ]; do sleep 1; done
  cause: kube-proxy.service on worker-1 ends again and again .*by-hand
  repair: apply
forwarding is off:
  machine: worker-2
  plant: sysctl -w net.ipv4.ip_forward=0
  cause: the sysctl net.ipv4.ip_forward is off on worker-2
  repair: apply
a disk is full:
  machine: worker-1
  plant: mkdir -p $VOLUMES && mount -t tmpfs -o size=8M full $VOLUMES && { cat /dev/zero >$VOLUMES/pvc-large || :; }
  cause: the disk of worker-1 is full .* Its largest volume is pvc-large with 8 MB
  repair: umount $VOLUMES
a certificate is deleted:
  machine: worker-2
  plant: rm /etc/kubernetes/pki/kubelet.crt
  cause: /etc/kubernetes/pki/kubelet.crt on worker-2 is missing or damaged
  repair: apply
a CNI plugin is deleted:
  machine: worker-1
  plant: rm /opt/cni/bin/host-local
  cause: a pod does not start on worker-1 .*host-local.* apply`
  repair: apply
a backup fails:
  machine: master-1
  plant: rm -rf /srv/backups && touch /srv/backups && ! systemctl start kfs-backup
  cause: the last backup of master-1 has failed .*/srv/backups
  repair: rm /srv/backups && systemctl start kfs-backup
the timer of the renewal is stopped:
  machine: worker-1
  plant: systemctl stop renew-certificates.timer
  cause: renew-certificates.timer on worker-1 is stopped
  repair: apply
the DNS Service is deleted:
  plant: -n kube-system delete service kube-dns
  cause: objects of the add-ons are missing \(service/kube-dns
  repair: apply
the DNS Service selects nothing:
  plant: -n kube-system set selector service kube-dns by=hand
  cause: pods on .* cannot resolve the name of a Service .* run `kubectl delete service/kube-dns -n kube-system`, and then
  repair: -n kube-system set selector service kube-dns k8s-app=kube-dns
DNS has no replicas:
  plant: -n kube-system scale deployment coredns --replicas=0
  cause: the cluster's DNS server has 0 replicas
  repair: -n kube-system scale deployment coredns --replicas=2
a webhook is dead:
  plant: create -f-
  manifest:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingWebhookConfiguration
    metadata: {name: dead}
    webhooks:
    - name: dead.example.com
      admissionReviewVersions: [v1]
      sideEffects: None
      clientConfig: {service: {namespace: default, name: gone}}
      rules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]
  cause: the webhook dead.example.com cannot be called, because its Service default/gone does not exist
  repair: delete -f-
an APIService is dead:
  plant: create -f-
  manifest:
    apiVersion: apiregistration.k8s.io/v1
    kind: APIService
    metadata: {name: v1.dead.example.com}
    spec:
      group: dead.example.com
      version: v1
      groupPriorityMinimum: 100
      versionPriority: 100
      insecureSkipTLSVerify: true
      service: {namespace: default, name: gone}
  cause: the APIService v1.dead.example.com is not available
  repair: delete -f-
