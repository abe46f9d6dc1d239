# The source of appendix/cis_benchmark.md: run `make pages` after a change. Links are relative to that page.
Files of the control plane:
- controls: 1.1.1, 1.1.2
  subject: start of the apiserver
  state: met
  how: '`600 root:root /etc/systemd/system/kube-apiserver.service`'
- controls: 1.1.3, 1.1.4
  subject: start of the controller manager
  state: met
  how: '`600 root:root /etc/systemd/system/kube-controller-manager.service`'
- controls: 1.1.5, 1.1.6
  subject: start of the scheduler
  state: met
  how: '`600 root:root /etc/systemd/system/kube-scheduler.service`'
- controls: 1.1.7, 1.1.8
  subject: start of etcd
  state: met
  how: '`600 root:root /etc/systemd/system/etcd.service`'
- controls: 1.1.9, 1.1.10
  subject: network configuration of pods
  state: met
  how: 'flanneld runs as root and writes it: `flanneld.service UMask=0077`'
- controls: 1.1.11, 1.1.12
  subject: etcd's data
  state: met
  how: '`etcd.service StateDirectoryMode=0700`, `etcd.service User=etcd`'
- controls: 1.1.13, 1.1.14
  subject: administrators' kubeconfigs
  state: met
  how: '`600 root:root /etc/kubernetes/admin.conf`, `600 root:root /etc/kubernetes/super-admin.conf`'
- controls: 1.1.15, 1.1.16
  subject: the scheduler's kubeconfig
  state: other way
  how: 'the scheduler does not run as root: `600 kube-scheduler:kube-scheduler /etc/kubernetes/scheduler.kubeconfig`'
- controls: 1.1.17, 1.1.18
  subject: the controller manager's kubeconfig
  state: other way
  how: 'the same: `600 kube-controller-manager:kube-controller-manager /etc/kubernetes/controller-manager.kubeconfig`'
- controls: 1.1.19
  subject: owner of certificates and keys
  state: other way
  how: 'a key belongs to the user of the program that needs it: `600 kube-apiserver:kube-apiserver /etc/kubernetes/pki/apiserver.key`,
    `600 etcd:etcd /etc/kubernetes/pki/etcd/server.key`'
- controls: 1.1.20
  subject: mode of certificates
  state: met
  how: '`644 root:root /etc/kubernetes/pki/apiserver.crt`'
- controls: 1.1.21
  subject: mode of keys
  state: met
  how: '`600 kube-apiserver:kube-apiserver /etc/kubernetes/pki/sa.key`; the test looks at all keys'
kube-apiserver:
- controls: 1.2.1
  subject: anonymous clients
  state: not met
  how: 'health checks have no credentials; RBAC allows anonymous clients only to read health and version: `kube-apiserver
    --anonymous-auth=true`'
- controls: 1.2.2
  subject: static tokens
  state: met
  how: '`kube-apiserver --token-auth-file=`'
- controls: 1.2.3
  subject: external IPs of Services
  state: not met
  how: 'users may need them; `DenyServiceExternalIPs` can be enabled: `kube-apiserver --enable-admission-plugins=NodeRestriction`'
- controls: 1.2.4
  subject: client certificate for kubelets
  state: met
  how: '`kube-apiserver --kubelet-client-certificate=/etc/kubernetes/pki/apiserver-kubelet-client.crt`, `kube-apiserver
    --kubelet-client-key=/etc/kubernetes/pki/apiserver-kubelet-client.key`'
- controls: 1.2.5
  subject: authority of kubelets' certificates
  state: met
  how: '`kube-apiserver --kubelet-certificate-authority=/etc/kubernetes/pki/trusted-ca.crt`'
- controls: 1.2.6, 1.2.7, 1.2.8
  subject: authorization
  state: met
  how: '`kube-apiserver --authorization-mode=Node,RBAC`'
- controls: 1.2.9
  subject: limit for Events
  state: not met
  how: the right limit depends on the cluster; `EventRateLimit` can be enabled
- controls: 1.2.10
  subject: no admission of everything
  state: met
  how: 'the apiserver does not start with `AlwaysAdmit`: `kube-apiserver --enable-admission-plugins=NodeRestriction`'
- controls: 1.2.11
  subject: a pull for each container
  state: not met
  how: no registry has the images of our add-ons; enable `AlwaysPullImages` only if you replace them
- controls: 1.2.12, 1.2.13
  subject: admission by `ServiceAccount` and `NamespaceLifecycle`
  state: met
  how: 'both are on by default: `kube-apiserver --disable-admission-plugins=`'
- controls: 1.2.14
  subject: limits for kubelets
  state: met
  how: '`kube-apiserver --enable-admission-plugins=NodeRestriction`'
- controls: 1.2.15
  subject: profiles
  state: met
  how: '`kube-apiserver --profiling=false`'
- controls: 1.2.16
  subject: audit log
  state: met
  how: '`kube-apiserver --audit-log-path=/var/log/kube-apiserver/audit.log`'
- controls: 1.2.17, 1.2.18, 1.2.19
  subject: age, number and size of audit logs
  state: met
  how: '`kube-apiserver --audit-log-maxage=30`, `kube-apiserver --audit-log-maxbackup=10`, `kube-apiserver --audit-log-maxsize=100`'
- controls: 1.2.20
  subject: time limit for requests
  state: other way
  how: it is fixed at 60 s, upstream's default; watches and streams are exempt
- controls: 1.2.21
  subject: tokens of deleted service accounts
  state: other way
  how: 'rejected after at most 10 s: [test_a_token_is_invalid_after_its_account_was_deleted](../../tests/fast/cluster/components/apiserver/identity/test_service_account_tokens.py)'
- controls: 1.2.22
  subject: keys of service account tokens
  state: met
  how: '`kube-apiserver --service-account-key-file=/etc/kubernetes/pki/sa.pub`'
- controls: 1.2.23, 1.2.26
  subject: TLS to etcd
  state: met
  how: '`kube-apiserver --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt`, `kube-apiserver --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key`,
    `kube-apiserver --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt`'
- controls: 1.2.24
  subject: TLS for clients
  state: met
  how: '`kube-apiserver --tls-cert-file=/etc/kubernetes/pki/apiserver.crt`, `kube-apiserver --tls-private-key-file=/etc/kubernetes/pki/apiserver.key`'
- controls: 1.2.25
  subject: authority of clients' certificates
  state: met
  how: '`kube-apiserver --client-ca-file=/etc/kubernetes/pki/trusted-ca.crt`'
- controls: 1.2.27, 1.2.28
  subject: encryption at rest
  state: met
  how: 'Secrets, with secretbox: `kube-apiserver --encryption-provider-config=/etc/kubernetes/encryption.yaml`, `600 kube-apiserver:kube-apiserver
    /etc/kubernetes/encryption.yaml`'
- controls: 1.2.29
  subject: strong ciphers
  state: met
  how: 'all suites have forward secrecy and authenticated encryption: `kube-apiserver --tls-min-version=VersionTLS12`,
    and the unit lists them'
- controls: 1.2.30
  subject: longer life of pods' tokens
  state: not met
  how: 'clients that read their token only once would fail after an hour: `kube-apiserver --service-account-extend-token-expiration=true`'
kube-controller-manager and kube-scheduler:
- controls: 1.3.1
  subject: number of finished pods
  state: met
  how: '`kube-controller-manager --terminated-pod-gc-threshold=12500`'
- controls: 1.3.2, 1.4.1
  subject: profiles
  state: met
  how: '`kube-controller-manager --profiling=false`, `kube-scheduler --profiling=false`'
- controls: 1.3.3
  subject: an account for each controller
  state: met
  how: '`kube-controller-manager --use-service-account-credentials=true`'
- controls: 1.3.4
  subject: key that signs service account tokens
  state: other way
  how: 'only the apiserver signs tokens: `kube-apiserver --service-account-signing-key-file=/etc/kubernetes/pki/sa.key`'
- controls: 1.3.5
  subject: authority that pods trust
  state: met
  how: '`kube-controller-manager --root-ca-file=/etc/kubernetes/pki/ca.crt`'
- controls: 1.3.6, 4.2.11
  subject: renewal of kubelets' server certificates
  state: other way
  how: '[a timer](../howto/clusters/keys.md) renews them with the same names, so that no request needs an approval: `kubelet
    --rotate-server-certificates=false`'
- controls: 1.3.7
  subject: address of the controller manager
  state: met
  how: '`kube-controller-manager --bind-address=127.0.0.1`'
- controls: 1.4.2
  subject: address of the scheduler
  state: met
  how: '`kube-scheduler --bind-address=127.0.0.1`'
etcd:
- controls: '2.1'
  subject: TLS for clients
  state: met
  how: '`etcd --cert-file=/etc/kubernetes/pki/etcd/server.crt`, `etcd --key-file=/etc/kubernetes/pki/etcd/server.key`'
- controls: '2.2'
  subject: clients need a certificate
  state: met
  how: '`etcd --client-cert-auth=true`'
- controls: 2.3, 2.6
  subject: certificates that etcd signs itself
  state: does not apply
  how: etcd cannot do this here
- controls: '2.4'
  subject: TLS between members
  state: met
  how: '`etcd --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt`, `etcd --peer-key-file=/etc/kubernetes/pki/etcd/peer.key`'
- controls: '2.5'
  subject: members need a certificate
  state: met
  how: '`etcd --peer-client-cert-auth=true`'
- controls: '2.7'
  subject: an authority of its own
  state: met
  how: '`etcd --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt`, `etcd --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt`'
Users and audit:
- controls: 3.1.1
  subject: client certificates for people
  state: not met
  how: the administrator has one, as with kubeadm; [other users can sign in with OIDC](../howto/clusters/machines.md#let-users-sign-in-with-oidc)
- controls: 3.1.2
  subject: service account tokens for people
  state: users
  how: the lab gives none to people
- controls: 3.1.3
  subject: bootstrap tokens for people
  state: met
  how: '`kube-apiserver --enable-bootstrap-token-auth=false`'
- controls: 3.2.1, 3.2.2
  subject: audit policy
  state: met
  how: 'logs reads of Secrets, and all changes except those of Leases, Events and the statuses that nodes report for themselves
    and their pods: `kube-apiserver --audit-policy-file=/etc/kubernetes/audit-policy.yaml`'
Nodes:
- controls: 4.1.1, 4.1.2
  subject: start of the kubelet
  state: met
  how: '`600 root:root /etc/systemd/system/kubelet.service`'
- controls: 4.1.3, 4.1.4
  subject: kube-proxy's kubeconfig
  state: met
  how: '`600 root:root /etc/kubernetes/kube-proxy.kubeconfig`'
- controls: 4.1.5, 4.1.6
  subject: the kubelet's kubeconfig
  state: met
  how: '`600 root:root /etc/kubernetes/kubelet.kubeconfig`'
- controls: 4.1.7, 4.1.8
  subject: authority of clients' certificates
  state: met
  how: '`644 root:root /etc/kubernetes/pki/ca.crt`'
- controls: 4.1.9, 4.1.10
  subject: the kubelet's configuration file
  state: does not apply
  how: 'the roles write no such file: they use flags'
- controls: 4.2.1
  subject: anonymous clients
  state: met
  how: '`kubelet --anonymous-auth=false`'
- controls: 4.2.2
  subject: authorization
  state: met
  how: '`kubelet --authorization-mode=Webhook`'
- controls: 4.2.3
  subject: authority of clients' certificates
  state: met
  how: '`kubelet --client-ca-file=/etc/kubernetes/pki/ca.crt`'
- controls: 4.2.4
  subject: port without authentication
  state: met
  how: '`kubelet --read-only-port=0`'
- controls: 4.2.5
  subject: idle streams
  state: other way
  how: 'containerd closes them after 4 hours, its default; with `runtime: docker`, they stay open'
- controls: 4.2.6
  subject: the kubelet's iptables chains
  state: does not apply
  how: the kubelet makes no rules, and kube-proxy uses nftables
- controls: 4.2.7
  subject: the node's name
  state: not met
  how: it is the name in the inventory, for which the certificates are made
- controls: 4.2.8
  subject: enough Events
  state: other way
  how: 'the kubelet limits only Events of one object with the same reason: 25, then one every 5 minutes'
- controls: 4.2.9
  subject: TLS
  state: met
  how: '`kubelet --tls-cert-file=/etc/kubernetes/pki/kubelet.crt`, `kubelet --tls-private-key-file=/etc/kubernetes/pki/kubelet.key`'
- controls: 4.2.10
  subject: renewal of the client certificate
  state: met
  how: '`kubelet --rotate-certificates=true`'
- controls: 4.2.12
  subject: strong ciphers
  state: other way
  how: always the apiserver's defaults
- controls: 4.2.13
  subject: number of processes of a pod
  state: met
  how: '`kubelet --pod-max-pids=4096`'
- controls: 4.2.14
  subject: seccomp
  state: met
  how: '`kubelet --seccomp-default=true`'
- controls: 4.3.1
  subject: address of kube-proxy's metrics
  state: met
  how: '`kube-proxy --metrics-bind-address=127.0.0.1:10249`'
Policies:
- controls: 5.1.1
  subject: the role cluster-admin
  state: met
  how: 'only `system:masters` and the group of administrators have it: [administrators.yaml](../../templates/manifests/administrators.yaml.j2)'
- controls: 5.1.2, 5.1.3, 5.1.4, 5.1.8, 5.1.9, 5.1.10, 5.1.11, 5.1.12, 5.1.13
  subject: roles with wide permissions
  state: users
  how: components that upstream also has use its roles; the DNS server only writes Events and reads [what it needs](../../templates/manifests/dns.yaml.j2),
    and [the provisioner](../../templates/manifests/local-path.yaml.j2) only changes its own node's volumes and their
    claims
- controls: 5.1.5, 5.1.6
  subject: service accounts and their tokens
  state: users
  how: the cluster's own pods have [an account of their own](../../templates/manifests/dns.yaml.j2)
- controls: 5.1.7
  subject: the group system:masters
  state: met
  how: 'only the emergency kubeconfig is in it: `600 root:root /etc/kubernetes/super-admin.conf`'
- controls: 5.2.1, 5.2.2, 5.2.3, 5.2.4, 5.2.5, 5.2.6, 5.2.7, 5.2.8, 5.2.9, 5.2.11, 5.2.12
  subject: what pods may do
  state: users
  how: label namespaces with `pod-security.kubernetes.io/enforce`; `PodSecurity` is on by default
- controls: 5.2.10
  subject: privileged containers on Windows
  state: does not apply
  how: Windows nodes are not supported
- controls: 5.3.1
  subject: a network that supports network policies
  state: met
  how: 'flannel [enforces them](../howto/network/network_policies.md): `flanneld --network-policies=true`'
- controls: 5.3.2
  subject: network policies for all namespaces
  state: users
  how: the cluster's own pods have none
- controls: 5.4.1, 5.4.2
  subject: use of Secrets
  state: users
  how: Secrets can be files of a pod
- controls: 5.5.1
  subject: origin of images
  state: not met
  how: '`ImagePolicyWebhook` is not supported; an admission webhook can check images'
- controls: 5.6.1, 5.6.4
  subject: namespaces
  state: users
  how: the lab runs no pods in `default`
- controls: 5.6.2
  subject: seccomp
  state: met
  how: 'for all pods that set no profile: `kubelet --seccomp-default=true`'
- controls: 5.6.3
  subject: security contexts
  state: users
  how: the DNS server [has one](../../templates/manifests/dns.yaml.j2); the provisioner of volumes is root, because it
    deletes the files of other users
