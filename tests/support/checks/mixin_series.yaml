# The series that the alerts, recording rules and dashboards of two mixins use, with the labels that they need:
#
#   kubernetes-mixin 1.5.6 (aa38e2b)     kube-apiserver … cadvisor, other_programs
#   etcd's own mixin (5bec2e0)           etcd
#
# Labels that Prometheus adds to each target are left out: cluster, instance, job, and namespace and pod of components.
# Histograms are listed without `_bucket`, `_sum` and `_count`.

components:
  kube-apiserver:
    aggregator_unavailable_apiservice: [name]
    aggregator_unavailable_apiservice_total: [name, reason]
    apiserver_client_certificate_expiration_seconds: []
    apiserver_request_sli_duration_seconds: [resource, scope, subresource, verb]
    apiserver_request_terminations_total: []
    apiserver_request_total: [code, resource, verb]
    go_goroutines: []
    kubernetes_build_info: [git_version]
    process_cpu_seconds_total: []
    process_resident_memory_bytes: []
    rest_client_requests_total: [code]
  kube-controller-manager:
    go_goroutines: []
    kubernetes_build_info: [git_version]
    process_cpu_seconds_total: []
    process_resident_memory_bytes: []
    rest_client_request_duration_seconds: [verb]
    rest_client_requests_total: [code]
    workqueue_adds_total: [name]
    workqueue_depth: [name]
    workqueue_queue_duration_seconds: [name]
  kube-scheduler:
    go_goroutines: []
    kubernetes_build_info: [git_version]
    process_cpu_seconds_total: []
    process_resident_memory_bytes: []
    rest_client_request_duration_seconds: [verb]
    rest_client_requests_total: [code]
    scheduler_pod_scheduling_sli_duration_seconds: []
    scheduler_scheduling_algorithm_duration_seconds: []
    scheduler_scheduling_attempt_duration_seconds: []
  kube-proxy:
    go_goroutines: []
    kubeproxy_network_programming_duration_seconds: []
    kubeproxy_sync_proxy_rules_duration_seconds: []
    kubernetes_build_info: [git_version]
    process_cpu_seconds_total: []
    process_resident_memory_bytes: []
    rest_client_request_duration_seconds: [verb]
    rest_client_requests_total: [code]
  etcd:
    etcd_disk_backend_commit_duration_seconds: []
    etcd_disk_wal_fsync_duration_seconds: []
    etcd_mvcc_db_total_size_in_bytes: []
    etcd_mvcc_db_total_size_in_use_in_bytes: []
    etcd_network_client_grpc_received_bytes_total: []
    etcd_network_client_grpc_sent_bytes_total: []
    etcd_network_peer_received_bytes_total: []
    etcd_network_peer_round_trip_time_seconds: [To]
    etcd_network_peer_sent_bytes_total: []
    etcd_network_peer_sent_failures_total: [To]
    etcd_server_has_leader: []
    etcd_server_leader_changes_seen_total: []
    etcd_server_proposals_failed_total: []
    etcd_server_quota_backend_bytes: []
    grpc_server_handled_total: [grpc_code, grpc_method, grpc_service, grpc_type]
    grpc_server_started_total: [grpc_method, grpc_service, grpc_type]
    process_resident_memory_bytes: []
  kubelet:
    go_goroutines: []
    kubelet_certificate_manager_client_expiration_renew_errors: []
    kubelet_certificate_manager_client_ttl_seconds: []
    kubelet_certificate_manager_server_ttl_seconds: []
    kubelet_cgroup_manager_duration_seconds: [operation_type]
    kubelet_evictions: [eviction_signal]
    kubelet_node_name: [node]
    kubelet_pleg_relist_duration_seconds: []
    kubelet_pleg_relist_interval_seconds: []
    kubelet_pod_start_duration_seconds: []
    kubelet_pod_worker_duration_seconds: [operation_type]
    kubelet_running_containers: [container_state]
    kubelet_running_pods: []
    kubelet_runtime_operations_duration_seconds: [operation_type]
    kubelet_runtime_operations_errors_total: [operation_type]
    kubelet_runtime_operations_total: [operation_type]
    kubelet_server_expiration_renew_errors: []
    kubelet_volume_stats_available_bytes: [namespace, persistentvolumeclaim]
    kubelet_volume_stats_capacity_bytes: [namespace, persistentvolumeclaim]
    kubelet_volume_stats_inodes: [namespace, persistentvolumeclaim]
    kubelet_volume_stats_inodes_free: [namespace, persistentvolumeclaim]
    kubelet_volume_stats_inodes_used: [namespace, persistentvolumeclaim]
    kubelet_volume_stats_used_bytes: [namespace, persistentvolumeclaim]
    kubernetes_build_info: [git_version]
    process_cpu_seconds_total: []
    process_resident_memory_bytes: []
    rest_client_request_duration_seconds: [verb]
    rest_client_requests_total: [code]
    storage_operation_duration_seconds: [operation_name, volume_plugin]
    storage_operation_errors_total: [operation_name, volume_plugin]
    volume_manager_total_volumes: [state]
  cadvisor: # the kubelet's path /metrics/cadvisor
    container_cpu_cfs_periods_total: [container, namespace, pod]
    container_cpu_cfs_throttled_periods_total: [container, namespace, pod]
    container_cpu_usage_seconds_total: [container, image, namespace, pod]
    container_fs_reads_bytes_total: [container, device, namespace, pod]
    container_fs_reads_total: [container, device, namespace, pod]
    container_fs_writes_bytes_total: [container, device, namespace, pod]
    container_fs_writes_total: [container, device, namespace, pod]
    container_memory_cache: [container, image, namespace, pod]
    container_memory_rss: [container, image, namespace, pod]
    container_memory_swap: [container, image, namespace, pod]
    container_memory_working_set_bytes: [container, image, namespace, pod]
    container_network_receive_bytes_total: [namespace, pod]
    container_network_receive_packets_dropped_total: [namespace, pod]
    container_network_receive_packets_total: [namespace, pod]
    container_network_transmit_bytes_total: [namespace, pod]
    container_network_transmit_packets_dropped_total: [namespace, pod]
    container_network_transmit_packets_total: [namespace, pod]

# Series that the mixins use and that no component can have.
impossible:
  kube-apiserver:
    workqueue_adds_total: &loops >-
      The apiserver's controllers have no queues. After each change, they compare all objects of their kind.
    workqueue_depth: *loops
    workqueue_queue_duration_seconds: *loops
  kube-scheduler:
    scheduler_volume_scheduling_duration_seconds: Kubernetes has removed it. The panel is also empty there.
  kubelet:
    kubelet_node_config_error: Kubernetes has removed it together with the kubelet's dynamic configuration.
  etcd:
    grpc_server_handling_seconds: etcd has it only with --metrics=extensive.

# Series of programs that users install themselves.
other_programs:
  kube-state-metrics:
    - kube_daemonset_status_current_number_scheduled
    - kube_daemonset_status_desired_number_scheduled
    - kube_daemonset_status_number_available
    - kube_daemonset_status_number_misscheduled
    - kube_daemonset_status_updated_number_scheduled
    - kube_deployment_metadata_generation
    - kube_deployment_spec_replicas
    - kube_deployment_status_condition
    - kube_deployment_status_observed_generation
    - kube_deployment_status_replicas_available
    - kube_deployment_status_replicas_updated
    - kube_horizontalpodautoscaler_spec_max_replicas
    - kube_horizontalpodautoscaler_spec_min_replicas
    - kube_horizontalpodautoscaler_status_current_replicas
    - kube_horizontalpodautoscaler_status_desired_replicas
    - kube_job_failed
    - kube_job_owner
    - kube_job_status_active
    - kube_job_status_start_time
    - kube_namespace_status_phase
    - kube_node_info
    - kube_node_role
    - kube_node_spec_taint
    - kube_node_spec_unschedulable
    - kube_node_status_allocatable
    - kube_node_status_capacity
    - kube_node_status_condition
    - kube_persistentvolume_status_phase
    - kube_persistentvolumeclaim_access_mode
    - kube_persistentvolumeclaim_labels
    - kube_pod_container_resource_limits
    - kube_pod_container_resource_requests
    - kube_pod_container_status_waiting_reason
    - kube_pod_info
    - kube_pod_owner
    - kube_pod_status_phase
    - kube_pod_status_ready
    - kube_pod_status_reason
    - kube_poddisruptionbudget_status_current_healthy
    - kube_poddisruptionbudget_status_desired_healthy
    - kube_replicaset_owner
    - kube_resourcequota
    - kube_statefulset_metadata_generation
    - kube_statefulset_replicas
    - kube_statefulset_status_current_revision
    - kube_statefulset_status_observed_generation
    - kube_statefulset_status_replicas_ready
    - kube_statefulset_status_replicas_updated
    - kube_statefulset_status_update_revision
  node_exporter:
    - node_cpu_seconds_total
    - node_memory_Buffers_bytes
    - node_memory_Cached_bytes
    - node_memory_MemAvailable_bytes
    - node_memory_MemFree_bytes
    - node_memory_MemTotal_bytes
    - node_memory_Slab_bytes
    - node_netstat_TcpExt_TCPSynRetrans
    - node_netstat_Tcp_OutSegs
    - node_netstat_Tcp_RetransSegs
  windows_exporter: # nodes with Windows are not supported
    - windows_cpu_time_total

# Series that exist only in some situations: after a failure, or with several members, volumes, limits or disk accesses.
can_be_empty:
  kube-apiserver:
    - aggregator_unavailable_apiservice_total
    - apiserver_request_terminations_total
  etcd:
    - etcd_network_peer_received_bytes_total
    - etcd_network_peer_round_trip_time_seconds
    - etcd_network_peer_sent_bytes_total
    - etcd_network_peer_sent_failures_total
  kubelet:
    - kubelet_evictions
    - kubelet_runtime_operations_errors_total
    - kubelet_volume_stats_available_bytes
    - kubelet_volume_stats_capacity_bytes
    - kubelet_volume_stats_inodes
    - kubelet_volume_stats_inodes_free
    - kubelet_volume_stats_inodes_used
    - kubelet_volume_stats_used_bytes
    - storage_operation_errors_total
  cadvisor:
    - container_cpu_cfs_periods_total
    - container_cpu_cfs_throttled_periods_total
    - container_fs_reads_bytes_total
    - container_fs_reads_total
    - container_fs_writes_bytes_total
    - container_fs_writes_total

# Series that a component does not have yet. If it has one, the test fails until the series is removed here.
missing:
  kubelet: []
