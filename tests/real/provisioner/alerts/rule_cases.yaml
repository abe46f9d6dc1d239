# Unit tests for `promtool test rules`. `test_rules.py` adds the series of `healthy` to the cases that name no such series.
healthy:
  up{job="kubelet", node="a"}: 1x999
  up{job="kube-proxy", node="a"}: 1x999
  up{job="kube-apiserver", node="m"}: 1x999
  up{job="etcd", node="m"}: 1x999
  etcd_server_has_leader{job="etcd", node="m"}: 1x999

cases:
- name: a healthy cluster has only the heartbeat
  series:
    kfs_node_ready{node="a", status="True"}: 1x999
    kfs_node_unschedulable{node="a"}: "0x999"
    container_fs_usage_bytes{id="/", node="a"}: 85x999
    container_fs_limit_bytes{id="/", node="a"}: 100x999
    container_fs_inodes_free{id="/", node="a"}: "0x999"
    container_fs_inodes_total{id="/", node="a"}: "0x999"
    kubelet_volume_stats_used_bytes{persistentvolumeclaim="a"}: "0x999"
    kubelet_volume_stats_available_bytes{persistentvolumeclaim="a"}: "0x999"
    kfs_backup_failed{node="m"}: "0x999"
    kfs_backup_due_timestamp_seconds{node="m"}: 1x999
    kfs_certificate_expiration_timestamp_seconds{node="a", file="kubelet.crt"}: 1e7x999
    prometheus_config_last_reload_successful{job="alerts"}: 1x999
  firing: {16m: []}
  alert:
    name: Heartbeat
    at: 10s
    labels: {severity: none}
    summary: The cluster and its alerts work
    next: kfs cluster check, if this message stops

- name: a dead machine needs no controller manager, and its alert lasts
  series: &dead
    up{job="kubelet", node="a"}: 1x5 0x999
    up{job="kube-proxy", node="a"}: 1x5 0x999
  firing: {70s: [], 80s: [NodeDown], 12m: [NodeDown]}
  alert: &down
    name: NodeDown
    at: 80s
    labels: {severity: critical, node: a}
    summary: The machine a or its kubelet does not respond
    next: kfs cluster check

- name: a restart of both services, and a slow kubelet
  series:
    up{job="kubelet", node="a"}: 1 1 0x20 1x999
    up{job="kube-proxy", node="a"}: 1 1 0 0 1x999
  firing: {30s: [], 40s: [], 50s: [], 3m: []}

- name: a firewall is no dead machine
  series:
    up{job="kubelet", node="a"}: "0x999"
    up{job="kube-proxy", node="a"}: "0x999"
    kfs_node_ready{node="a", status="True"}: 1x999
  firing: {1m: [], 5m: [ComponentDown]}
  alert:
    name: ComponentDown
    at: 5m
    labels: {severity: warning, node: a, job: kubelet}
    summary: kubelet on a does not respond to Prometheus
    next: kfs cluster check

- name: a new Prometheus learns of a dead machine, from two controller managers
  series:
    up{job="kubelet", node="a"}: "0x999"
    up{job="kube-proxy", node="a"}: "0x999"
    kfs_node_ready{node="a", status="Unknown", instance="1"}: 1x9 stale
    kfs_node_ready{node="a", status="Unknown", instance="2"}: _x13 1x999
  firing: {20s: [NodeDown], 110s: [NodeDown], 140s: [NodeDown]}
  alert: *down

- name: a cordoned machine has time for its reboot, also if it ran the controller manager
  series:
    <<: *dead
    kfs_node_unschedulable{node="a"}: 1x5 stale
  firing: {15m: [], 16m: [DrainedNodeDown]}
  alert:
    name: DrainedNodeDown
    at: 16m
    labels: {severity: warning, node: a}
    summary: The cordoned machine a has not returned within 15 minutes
    next: kfs cluster check

- name: a node is not ready
  series:
    kfs_node_ready{node="a", status="False", reason="KubeletNotReady"}: 1x999
  firing: {4m: []}
  alert:
    name: NodeNotReady
    at: 5m
    labels: {severity: warning, node: a, reason: KubeletNotReady}
    summary: The node a is not ready (KubeletNotReady)
    next: kubectl describe node a

- name: an action of watch
  series:
    kfs_watch_action_timestamp_seconds{node="a", action="fence", cause="2 peers agree", time="t"}: 0x5 stale _x3 0x999
  firing: {80s: [WatchActed], 63m: []}
  alert:
    name: WatchActed
    at: 0s
    labels: {severity: info, event: "true", node: a, action: fence, cause: 2 peers agree, time: t}
    summary: "kfs cluster watch: fence a (2 peers agree)"
    next: kfs cluster check

- name: watch gives up
  series:
    kfs_watch_action_timestamp_seconds{node="a", action="give-up", cause="it has volumes", time="t"}: "0x999"
  firing: {10s: [WatchGaveUp]}
  alert:
    name: WatchGaveUp
    at: 0s
    labels: {severity: critical, event: "true", node: a, cause: it has volumes, time: t}
    summary: kfs cluster watch cannot repair a (it has volumes)
    next: kfs cluster check

- name: etcd survives one of three members, but not two
  series:
    up{job="etcd", node="n"}: "0x999"
    up{job="etcd", node="o"}: 1x11 0x999
    etcd_server_has_leader{job="etcd", node="o"}: 1x11 stale
  firing: {170s: [], 3m: [EtcdNoQuorum]}
  alert: &no_quorum
    name: EtcdNoQuorum
    at: 3m
    labels: {severity: critical}
    summary: etcd has no quorum, so the cluster accepts no change
    next: kfs cluster check

- name: the only master is dead, and the heartbeat stops
  series:
    up{job="kube-apiserver", node="m"}: "0x999"
    up{job="etcd", node="m"}: "0x999"
    etcd_server_has_leader{job="etcd", node="m"}: _
  without_heartbeat: true
  firing: {1m: [EtcdNoQuorum]}
  alert: *no_quorum

- name: etcd fills
  series:
    etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", node="m"}: 85x999
    etcd_server_quota_backend_bytes{job="etcd", node="m"}: 100x999
  alert:
    name: EtcdFilling
    at: 5m
    labels: {severity: warning}
    summary: etcd uses 85% of its quota
    next: kfs cluster check

- name: a workload has no ready pod, and the leader changes
  series:
    kfs_workload_down{kind="statefulset", namespace="shop", name="db", instance="1"}: 1x33 stale
    kfs_workload_down{kind="statefulset", namespace="shop", name="db", instance="2"}: _x38 1x999
  firing: {4m: [], 6m: [WorkloadDown], 8m: [WorkloadDown]}
  alert:
    name: WorkloadDown
    at: 5m
    labels: {severity: critical, kind: statefulset, namespace: shop, name: db}
    summary: The statefulset shop/db has no ready pod
    next: kfs why statefulset/db --namespace shop

- name: a Job has failed
  series:
    kfs_job_failed_timestamp_seconds{namespace="shop", name="import", reason="BackoffLimitExceeded"}: "0x999"
    kfs_job_failed_timestamp_seconds{namespace="shop", name="old", reason="DeadlineExceeded"}: -4000x999
  alert:
    name: JobFailed
    at: 0s
    labels: {severity: warning, event: "true", namespace: shop, name: import, reason: BackoffLimitExceeded}
    summary: The Job shop/import has failed (BackoffLimitExceeded)
    next: kfs why job/import --namespace shop

- name: a large disk fills
  series:
    container_fs_usage_bytes{id="/", node="a"}: 88e9x999
    container_fs_limit_bytes{id="/", node="a"}: 100e9x999
  is_silent_on_shared_disk: true
  alert:
    name: DiskFilling
    at: 5m
    labels: {severity: warning, node: a}
    summary: The disk of a has used 88% of its space or its inodes
    next: kubectl describe node a

- name: a disk runs out of inodes, and another one of space
  series:
    container_fs_inodes_free{id="/", node="a"}: 5x999
    container_fs_inodes_total{id="/", node="a"}: 100x999
    kubelet_volume_stats_used_bytes{namespace="shop", persistentvolumeclaim="data"}: 99e9x999
    kubelet_volume_stats_available_bytes{namespace="shop", persistentvolumeclaim="data"}: 1e9x999
  firing: {5m: [DiskFilling, VolumeFilling]}

- name: a large volume fills
  series:
    kubelet_volume_stats_used_bytes{namespace="shop", persistentvolumeclaim="data"}: 90e9x999
    kubelet_volume_stats_available_bytes{namespace="shop", persistentvolumeclaim="data"}: 10e9x999
  is_silent_on_shared_disk: true
  alert:
    name: VolumeFilling
    at: 5m
    labels: {severity: warning, namespace: shop, persistentvolumeclaim: data}
    summary: The volume shop/data has used 90% of its space or its inodes
    next: kubectl edit pvc data --namespace shop

- name: a backup has failed
  series:
    kfs_backup_failed{node="m"}: 1x999
  alert:
    name: BackupFailed
    at: 0s
    labels: {severity: warning, node: m}
    summary: The last backup of m has failed
    next: kfs cluster check

- name: a backup is late, and another master has no schedule
  series:
    kfs_backup_due_timestamp_seconds{node="m"}: 60x999
    kfs_backup_due_timestamp_seconds{node="n"}: "0x999"
  firing: {61m: []}
  alert:
    name: BackupLate
    at: 62m
    labels: {severity: warning, node: m}
    summary: The backup of m is late by 1h 1m 0s
    next: kfs cluster check

- name: a certificate was not renewed
  series:
    kfs_certificate_expiration_timestamp_seconds{node="a", file="pki/kubelet.crt"}: 5184000x999
  alert:
    name: CertificateExpiring
    at: 0s
    labels: {severity: warning, node: a, file: pki/kubelet.crt}
    summary: The certificate pki/kubelet.crt of a was not renewed, and has 60d 0h 0m 0s left
    next: kfs cluster check

- name: a rule of the user is invalid
  series:
    prometheus_config_last_reload_successful{job="alerts"}: "0x999"
  alert:
    name: RulesInvalid
    at: 0s
    labels: {severity: warning}
    summary: A file of the ConfigMap prometheus-rules is invalid, so Prometheus has not loaded its rules
    next: kubectl logs deployment/alerts --container prometheus --namespace monitoring
