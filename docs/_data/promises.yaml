# The source of appendix/security_tests.md: run `make pages` after a change.
- promise: A tenant, a node or a client without credentials reads and changes no foreign object. The audit log names the
    object that a request has used.
  tests:
  - tests/real/cluster/security/test_generated_rights.py::test_no_request_reaches_a_foreign_object
- promise: A mistake in a verb of the apiserver reaches no foreign object.
  tests:
  - tests/fast/cluster/components/apiserver/store/test_scope.py::test_verbs_that_select_everything_get_only_their_scope
  - tests/fast/cluster/components/apiserver/store/test_scope.py::test_a_verb_with_a_wrong_key_changes_nothing
- promise: The proxy of a Service reaches only pods of its namespace.
  tests:
  - tests/fast/cluster/components/apiserver/nodes/test_proxy_requests.py::test_the_proxy_forwards_requests_to_pods_and_services
- promise: A tenant does not leave its containers by the fields of a pod or by links in volumes.
  tests:
  - tests/fast/cluster/components/apiserver/admission/decisions/pod_security/test_pod_security.py::test_level_baseline
  - tests/real/cluster/security/test_cves_kubelet.py::test_cve_2017_1002101_a_sub_path_through_a_link
- promise: A tenant's requests, images and answers stop no component.
  tests:
  - tests/fast/cluster/security/test_hostile_tenant.py::test_the_work_grows_in_proportion_to_the_request
  - tests/fast/cluster/security/test_hostile_node.py::test_an_odd_value_fails_at_most_its_own_pod
  - tests/fast/cluster/security/test_hostile_node.py::test_endless_input_is_not_held_in_memory
- promise: A worker reads only the Secrets of its pods, and of Ingresses and Gateways.
  tests:
  - tests/fast/cluster/components/apiserver/decisions/authz/test_node_authorizer.py::test_a_node_can_use_the_objects_of_its_pods_until_they_are_deleted
  - tests/fast/cluster/components/ingress/test_used_secrets.py::test_the_token_reads_only_the_secrets_of_ingresses_and_cannot_add_one
- promise: A worker changes no other node and none of its pods.
  tests:
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_a_kubelet_cannot_change_other_nodes
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_a_kubelet_can_update_only_the_status_of_its_own_pods
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_a_kubelet_can_delete_and_evict_only_its_own_pods
- promise: A worker takes over no range, tunnel or pod address.
  tests:
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_node_addresses.py::test_a_node_cannot_choose_its_range
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_node_addresses.py::test_a_node_cannot_use_the_tunnel_of_another
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_node_addresses.py::test_a_pod_cannot_have_an_address_of_another_node
- promise: A worker gets certificates only for itself and its pods, and cannot act as an apiserver.
  tests:
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_a_kubelet_can_request_only_certificates_with_its_name
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_certificates_are_for_pods_of_the_node
  - tests/fast/cluster/security/test_worker_rights.py::test_a_worker_can_serve_only_under_its_own_name_and_address
- promise: A worker reports only the usage of its pods.
  tests:
  - tests/fast/cluster/components/apiserver/nodes/test_node_usage.py::test_a_node_cannot_report_the_usage_of_other_pods
- promise: A kubelet requires credentials, and the right for the path.
  tests:
  - tests/real/cluster/components/kubelet/server/test_kubelet_http_on_containerd.py::test_requests_need_credentials
  - tests/fast/cluster/security/test_one_reading.py::test_the_kubelet_serves_only_its_routes_with_their_rights
- promise: etcd's API requires a certificate, and the components use TLS.
  tests:
  - tests/fast/cluster/components/etcd/test_etcd_tls.py::test_clients_without_a_valid_certificate_are_rejected
  - tests/fast/provisioner/roles/test_security_benchmark.py::test_programs_run_with_the_flags_of_the_table
- promise: A watch ends when its credentials expire or are revoked, or when its user loses the right. The last two also
    end streams such as `exec`.
  tests:
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_watch_ends_normally_when_its_token_expires
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_watch_ends_with_the_object_of_its_token
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_watch_ends_when_its_certificate_expires
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_watch_ends_when_its_user_loses_the_right
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_client_that_does_not_read_loses_only_its_watch
  - tests/fast/cluster/components/apiserver/requests/test_open_requests.py::test_a_command_outlives_the_expiry_of_its_token_but_not_a_revocation
- promise: A revocation ends the open watches of a node's certificate, and its pending renewals. A malformed renewal blocks
    no other.
  tests:
  - tests/fast/cluster/components/apiserver/requests/test_revoked_streams.py::test_only_the_watches_of_the_revoked_node_end
  - tests/fast/cluster/components/pki/test_renewal.py::test_a_revocation_ends_pending_renewals
  - tests/fast/cluster/components/pki/test_renewal.py::test_a_malformed_request_blocks_no_others
- promise: The renewal service is confined like the control plane.
  tests:
  - tests/real/provisioner/lab/test_lab_confinement.py::test_the_renewal_is_as_confined_as_the_apiserver
- promise: A worker does not change its own taints.
  tests:
  - tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_forbidden_changes_of_the_node
  - tests/fast/cluster/components/apiserver/nodes/test_node_status.py::test_a_status_with_other_taints_is_rejected
- promise: The pod `metrics-api` answers only the apiserver.
  tests:
  - tests/real/cluster/components/apiserver/nodes/test_metrics_server.py::test_only_the_apiserver_gets_the_usage_also_after_a_rotation
- promise: HTTP servers keep the limits for [bytes in flight](../security.md#bytes-in-flight).
  tests:
  - tests/fast/cluster/components/apiserver/requests/test_bytes_in_flight.py::test_a_user_that_does_not_read_waits_alone_and_loses_nothing
  - tests/fast/cluster/components/apiserver/requests/test_bytes_in_flight.py::test_stalled_uploads_make_room_or_get_429_and_a_node_keeps_its_share
  - tests/fast/cluster/components/apiserver/requests/test_bytes_in_flight.py::test_strangers_with_unfinished_heads_displace_only_each_other
- promise: Watches and upgraded connections keep the limits for bytes in flight.
  tests:
  - tests/fast/cluster/components/apiserver/requests/test_bytes_in_flight.py::test_the_accounts_of_a_tenant_share_half_of_the_watches_until_these_end
  - tests/fast/cluster/components/apiserver/requests/test_bytes_in_flight.py::test_a_user_gets_half_of_the_upgraded_connections_and_again_after_closing_one
  - tests/fast/cluster/component_base/http/test_upgrade.py::test_the_user_with_the_most_blocked_streams_loses_the_oldest
- promise: TLS handshakes keep the limits for bytes in flight.
  tests:
  - tests/fast/cluster/component_base/http/test_listening.py::test_the_address_with_the_most_handshakes_loses_its_oldest
- promise: etcd keeps its limits for bytes in flight.
  tests:
  - tests/fast/cluster/components/etcd/test_etcd_connection.py::test_the_client_with_the_most_bytes_loses_connections_and_others_keep_theirs
  - tests/fast/cluster/components/etcd/test_etcd_connection.py::test_the_responses_of_one_turn_keep_the_budget
- promise: A response keeps no old objects beyond its share, has a deadline, and delays no administrator.
  tests:
  - tests/fast/cluster/components/apiserver/requests/test_streamed_responses.py::test_an_unread_response_keeps_no_old_objects_and_still_sends_them
  - tests/fast/cluster/components/apiserver/requests/test_streamed_responses.py::test_a_response_has_a_deadline
  - tests/fast/cluster/components/apiserver/requests/test_streamed_responses.py::test_an_administrator_never_waits_for_tenants
- promise: A tenant cannot fill etcd.
  tests:
  - tests/fast/cluster/components/apiserver/store/test_space.py::test_a_writer_of_history_must_wait_and_others_need_not
  - tests/fast/cluster/components/apiserver/store/test_space.py::test_a_writer_of_new_objects_is_stopped_until_it_deletes_some
  - tests/fast/cluster/components/apiserver/store/test_space.py::test_a_writer_cannot_store_data_in_the_steps_of_deletions
- promise: A pod cannot delete an image of the cluster's registry.
  tests:
  - tests/fast/cluster/security/test_worker_rights.py::test_clients_of_the_registry_cannot_delete_images
- promise: Volumes keep the [limits on a node](../security.md#limits-on-a-node).
  tests:
  - tests/fast/cluster/components/kubelet/test_tenants.py::test_a_large_volume_waits_for_room_and_counts_as_ephemeral_storage
  - tests/fast/cluster/components/kubelet/test_tenants.py::test_the_volumes_of_a_namespace_in_memory_have_a_limit
  - tests/fast/cluster/components/kubelet/test_tenants.py::test_a_restarted_kubelet_counts_existing_volumes_and_updates_them
- promise: Pulls keep the limits on a node.
  tests:
  - tests/fast/cluster/components/kubelet/test_tenants.py::test_a_slow_registry_delays_only_its_own_pulls_of_that_namespace
  - tests/fast/cluster/components/kubelet/test_tenants.py::test_the_pulls_of_a_node_have_a_limit_that_leaves_room_for_each_namespace
  - tests/real/cluster/native_runtime/test_registry.py::test_a_silent_registry_delays_no_other_pull_and_can_be_left
- promise: The DNS server and the Ingress controller keep the limits on a node.
  tests:
  - tests/fast/cluster/components/dns/test_dns_clients.py::test_queries_that_wait_for_a_silent_server_leave_room_for_other_clients
  - tests/fast/cluster/components/dns/test_dns_clients.py::test_a_new_client_gets_a_connection_of_the_client_with_the_most
  - tests/fast/cluster/components/ingress/test_used_secrets.py::test_secrets_beyond_the_limit_of_watches_are_polled
