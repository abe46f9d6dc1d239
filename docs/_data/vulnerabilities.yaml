# The source of appendix/vulnerabilities.md: run `make pages` after a change. Each entry has a `test`, or the `reason`
# for which it does not apply.
CVE-2025-5187:
  fault: a node deleted itself through an owner reference, and came back with other labels
  test: tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_forbidden_changes_of_the_node
CVE-2025-4563:
  fault: a node created pods that use resource claims of others
  test: tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_noderestriction.py::test_forbidden_pods
CVE-2025-1767:
  fault: volumes of type gitRepo read repositories of the node
  test: tests/real/cluster/security/test_cves_kubelet.py::test_cve_2024_10220_git_repo_volumes_run_hooks_on_the_node
CVE-2025-0426:
  fault: checkpoints of containers filled the node's disk
  reason: the kubelet makes no checkpoints
CVE-2024-10220:
  fault: volumes of type gitRepo ran commands of the repository on the node
  test: tests/real/cluster/security/test_cves_kubelet.py::test_cve_2024_10220_git_repo_volumes_run_hooks_on_the_node
CVE-2024-9042:
  fault: commands in requests for the logs of Windows nodes
  reason: Windows nodes are not supported
CVE-2024-7646:
  fault: 'ingress-nginx: annotations were not checked'
  test: tests/fast/cluster/components/ingress/test_nginx_routing.py::test_an_ingress_with_an_unsafe_annotation_is_not_served
CVE-2024-5321:
  fault: container logs on Windows had the wrong permissions
  reason: Windows nodes are not supported
CVE-2024-3744:
  fault: the Azure File driver logged service account tokens
  reason: a fault of this driver, which is not part of this project
CVE-2024-3177:
  fault: '`envFrom` used Secrets that the service account does not list'
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2024_3177_secrets_by_env_from_in_spite_of_the_service_account
CVE-2023-44487:
  fault: HTTP/2 clients could start and reset requests without a limit
  test: tests/fast/cluster/component_base/http/test_http2_connection.py::test_frames_without_a_request_have_a_limited_rate
CVE-2023-5528:
  fault: commands in the paths of volumes on Windows
  reason: Windows nodes are not supported
CVE-2023-3955:
  fault: commands in the volumes of pods on Windows
  reason: Windows nodes are not supported
CVE-2023-3893:
  fault: commands in the input of csi-proxy
  reason: Windows nodes are not supported
CVE-2023-3676:
  fault: commands in the subPaths of pods on Windows
  reason: Windows nodes are not supported
CVE-2023-2878:
  fault: the Secrets Store driver logged service account tokens
  reason: a fault of this driver, which is not part of this project
CVE-2023-2728:
  fault: ephemeral containers used Secrets that their service account does not list
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2023_2728_secrets_of_ephemeral_containers_in_spite_of_the_service_account
CVE-2023-2727:
  fault: ImagePolicyWebhook did not see ephemeral containers
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2023_2727_a_policy_for_images_that_does_not_see_all_containers
CVE-2023-2431:
  fault: a seccomp profile without a name meant no profile
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2023_2431_a_seccomp_profile_without_a_name
CVE-2022-3294:
  fault: the apiserver connected to node addresses that it had not checked
  test: tests/fast/cluster/components/apiserver/nodes/test_proxy_requests.py::test_the_proxy_to_nodes_does_not_reach_the_apiservers_own_machine
CVE-2022-3172:
  fault: an extension apiserver could redirect clients
  test: tests/fast/cluster/components/apiserver/test_aggregation.py::test_a_redirect_is_not_passed_to_the_client
CVE-2022-3162:
  fault: permission for one custom resource allowed reads of another
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2022_3162_a_path_from_one_custom_resource_to_another
CVE-2021-25749:
  fault: '`runAsNonRoot` had no effect for ContainerAdministrator on Windows'
  reason: Windows nodes are not supported
CVE-2021-25741:
  fault: a subPath was exchanged for a link after the check
  test: tests/real/cluster/security/test_cves_kubelet.py::test_cve_2021_25741_a_sub_path_that_is_exchanged_after_the_check
CVE-2021-25740:
  fault: users of a namespace led Services to pods of other namespaces
  test: tests/fast/cluster/components/apiserver/identity/test_default_policy.py::test_users_of_a_namespace_cannot_write_endpoints
CVE-2021-25737:
  fault: EndpointSlices could contain loopback and link-local addresses
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2021_25737_an_endpoint_slice_that_leads_to_the_node_itself
CVE-2021-25735:
  fault: validating webhooks saw changed fields in the old Node
  test: tests/fast/cluster/components/apiserver/admission/test_webhooks.py::test_the_old_object_of_a_node_is_the_stored_one
CVE-2020-10749:
  fault: a pod could advertise itself as an IPv6 router
  test: tests/real/cluster/security/test_cves_network.py::test_cve_2020_10749_a_pod_that_advertises_itself_as_a_router
CVE-2020-8566:
  fault: credentials for Ceph RBD were logged
  reason: Ceph volumes are not supported
CVE-2020-8565:
  fault: bearer tokens were logged at a high log level
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_11250_and_2020_8565_tokens_in_logs
CVE-2020-8564:
  fault: a malformed Docker configuration was logged with its passwords
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2020_8564_the_content_of_a_malformed_docker_configuration
CVE-2020-8563:
  fault: the vSphere provider logged its credentials
  reason: there is no cloud provider
CVE-2020-8562:
  fault: a name server gave the proxy another address after the check
  test: tests/fast/cluster/components/apiserver/nodes/test_proxy_requests.py::test_the_proxy_connects_to_the_address_that_it_has_checked
CVE-2020-8561:
  fault: webhooks redirected the apiserver to other servers
  test: tests/fast/cluster/components/apiserver/admission/test_webhook_failures.py::test_the_failure_policy_decides_about_a_failing_webhook
CVE-2020-8559:
  fault: a kubelet could redirect upgrade requests to another node
  test: tests/fast/cluster/components/apiserver/nodes/test_streaming_requests.py::test_a_redirect_of_a_kubelet_is_not_followed
CVE-2020-8558:
  fault: neighbors of a node reached its loopback services
  test: tests/real/cluster/security/test_cves_network.py::test_cve_2020_8558_a_neighbor_that_reaches_loopback_services
CVE-2020-8557:
  fault: a container filled the node's disk through /etc/hosts
  test: tests/real/cluster/security/test_cves_kubelet.py::test_cve_2020_8557_a_container_that_fills_its_hosts_file
CVE-2020-8555:
  fault: the controller manager sent requests to servers that a StorageClass names
  reason: the controller manager provisions no volumes
CVE-2020-8554:
  fault: external IPs of Services took over connections to other servers; the plugin `DenyServiceExternalIPs` prevents
    it
  test: tests/fast/cluster/components/apiserver/admission/decisions/plugins/test_optional_plugins.py::test_new_external_ips_are_rejected
CVE-2020-8552:
  fault: requests to the apiserver filled its memory
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2020_8552_requests_that_fill_the_memory_with_metrics
CVE-2020-8551:
  fault: requests to the kubelet filled its memory
  test: tests/fast/cluster/security/test_cves_kubelet_port.py::test_cve_2020_8551_requests_that_fill_the_kubelets_memory_with_metrics
CVE-2019-1002100:
  fault: JSON patches with very many operations
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_1002100_a_json_patch_of_very_many_operations
CVE-2019-11254:
  fault: YAML that takes very long to parse
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_11253_and_2019_11254_yaml_that_grows_when_it_is_parsed
CVE-2019-11253:
  fault: YAML that grows when it is parsed
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_11253_and_2019_11254_yaml_that_grows_when_it_is_parsed
CVE-2019-11251:
  fault: '`kubectl cp` followed links'
  reason: a fault of kubectl, which is not part of this project
CVE-2019-11250:
  fault: bearer tokens were logged
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_11250_and_2020_8565_tokens_in_logs
CVE-2019-11249:
  fault: '`kubectl cp` wrote outside of its target directory'
  reason: a fault of kubectl, which is not part of this project
CVE-2019-11248:
  fault: the kubelet's health port served profiles
  test: tests/fast/cluster/security/test_cves_health_port.py::test_cve_2019_11248_profiles_on_the_health_port
CVE-2019-11247:
  fault: a role in one namespace gave access to cluster-scoped custom resources
  test: tests/fast/cluster/security/test_cves_apiserver.py::test_cve_2019_11247_a_cluster_scoped_object_by_a_namespaced_path
CVE-2019-11245:
  fault: a container ran as root if its image was already present
  test: tests/fast/cluster/security/test_cves_images.py::test_cve_2019_11245_the_user_of_an_image_that_is_present
CVE-2019-11244:
  fault: '`kubectl --http-cache` made files that every user can change'
  reason: a fault of kubectl, which is not part of this project
CVE-2019-11243:
  fault: a function of the Go client that removes credentials kept some
  reason: a fault of the Go client library, which is not part of this project
CVE-2018-1002105:
  fault: after a rejected upgrade, a client used the apiserver's connection to the kubelet
  test: tests/fast/cluster/components/apiserver/nodes/test_streaming_requests.py::test_no_requests_are_forwarded_after_a_rejected_upgrade
CVE-2018-1002102:
  fault: the apiserver followed redirects of kubelets
  test: tests/fast/cluster/components/apiserver/nodes/test_streaming_requests.py::test_a_redirect_of_a_kubelet_is_not_followed
CVE-2018-1002101:
  fault: commands in the names of SMB shares
  reason: Windows nodes are not supported
CVE-2018-1002100:
  fault: '`kubectl cp` wrote outside of its target directory'
  reason: a fault of kubectl, which is not part of this project
CVE-2017-1002102:
  fault: a container changed a link of its volume, and the kubelet deleted files of the node
  test: tests/fast/cluster/security/test_cves_kubelet.py::test_cve_2017_1002102_a_data_link_that_a_container_changed
CVE-2017-1002101:
  fault: a subPath could lead to any file of the node
  test: tests/real/cluster/security/test_cves_kubelet.py::test_cve_2017_1002101_a_sub_path_through_a_link
