# Names of specs in Kubernetes' list of conformance specs, test/conformance/testdata/conformance.yaml, without their tags.
# `tests.runners.conformance.page` writes them to docs/conformance.md.

# Specs of 1.20 that the list of v1.37 does not contain, with the reason.
removed:
  "Events should be sent by kubelets and the scheduler about pods scheduling and running": events are no longer guaranteed
  "Events should ensure that an event can be fetched, patched, deleted, and listed": replaced by "should manage the lifecycle of an event"
  "Services should have session affinity timeout work for NodePort service": the time limit is no longer part of conformance
  "Services should have session affinity timeout work for service with type clusterIP": the time limit is no longer part of conformance

# Reason → the specs of 1.20 that fail or skip themselves for it.
not_passed:
  ? >-
    It looks for a ControllerRevision with the bytes of its own encoding, which contains "creationTimestamp: null". Kubernetes
    omits this field since 1.34 (kubernetes/kubernetes#130989). kubectl 1.34 and later find our revisions in the same way.
  : - Daemon set should update pod when spec was updated and update strategy is RollingUpdate
  "It changes the note of an event. Upstream's apiserver 1.34.3 rejects this too.":
    - Events API should ensure that an event can be fetched, patched, deleted, and listed
  "It rejects the exit code 137 for a container that never started. Upstream's kubelet 1.34.3 reports the same.":
    - Pods Extended Pod Container Status should never report success for a pending container
  "It lists the health checks of the Go program's internal parts, such as its informers. Our apiserver has other parts.":
    - health handlers should contain necessary checks

# Specs of v1.37 that 1.20 does not have, by the test of this repository that checks the behavior.
added:
  tests/fast/cluster/components/apiserver/verbs/test_lifecycles.py::test_objects_of_each_kind_live_as_clients_expect:
    - ControllerRevision should manage the lifecycle of a ControllerRevision
    - API priority and fairness should support FlowSchema API operations
    - API priority and fairness should support PriorityLevelConfiguration API operations
    - MutatingAdmissionPolicy should support MutatingAdmissionPolicy API operations
    - MutatingAdmissionPolicy should support MutatingAdmissionPolicyBinding API operations
    - ValidatingAdmissionPolicy should support ValidatingAdmissionPolicy API operations
    - ValidatingAdmissionPolicy should support ValidatingAdmissionPolicyBinding API operations
    - Namespaces should apply an update to a Namespace
    - StorageVersionMigration CRUD Tests storagemigration.k8s.io/v1 StorageVersionMigration
    - CronJob should support CronJob API operations
    - DisruptionController should create a PodDisruptionBudget
    - Job should manage the lifecycle of a job
    - ReplicaSet Replace and Patch tests
    - ServiceAccounts should update a ServiceAccount
    - CRUD Tests certificates.k8s.io/v1 ClusterTrustBundles
    - Events should manage the lifecycle of an event
    - EndpointSlice should support creating EndpointSlice API operations
    - ServiceCIDR and IPAddress API should support IPAddress API operations
    - ServiceCIDR and IPAddress API should support ServiceCIDR API operations
    - ConfigMap should update ConfigMap successfully
    - Node Lifecycle should run through the lifecycle of a node
    - PodTemplates should replace a pod template
    - CRUD Tests resource.k8s.io/v1 DeviceClass
    - CRUD Tests resource.k8s.io/v1 DeviceTaintRule
    - CRUD Tests resource.k8s.io/v1 ResourceClaim
    - CRUD Tests resource.k8s.io/v1 ResourceClaimTemplate
    - CRUD Tests resource.k8s.io/v1 ResourceSlice
    - CSIInlineVolumes should run through the lifecycle of a CSIDriver
    - CSINodes CSI Conformance should run through the lifecycle of a csinode
    - CSIStorageCapacity should support CSIStorageCapacities API operations
    - PersistentVolumes CSI Conformance should run through the lifecycle of a PV and a PVC
    - StorageClasses CSI Conformance should run through the lifecycle of a StorageClass
    - VolumeAttachment Conformance should run through the lifecycle of a VolumeAttachment
    - VolumeAttributesClass should run through the lifecycle of a VolumeAttributesClass
  tests/fast/cluster/components/apiserver/verbs/test_lifecycles.py::test_a_selector_limits_the_deletion_of_a_collection:
    - ResourceQuota should manage the lifecycle of a ResourceQuota
    - Daemon set should list and delete a collection of DaemonSets
    - DisruptionController Listing PodDisruptionBudgets for all namespaces should list and delete a collection of PodDisruptionBudgets
    - ReplicaSet should list and delete a collection of ReplicaSets
    - StatefulSet should list, patch and delete a collection of StatefulSets
    - Services should delete a collection of services
    - LimitRange should list, patch and delete a LimitRange by collection
  tests/fast/cluster/components/apiserver/verbs/test_lifecycles.py::test_the_status_is_changed_only_by_its_subresource:
    - ReplicaSet should validate Replicaset Status endpoints
    - Namespaces should apply changes to a namespace status
    - Deployment should validate Deployment Status endpoints
    - ResourceQuota should apply changes to a resourcequota status
    - Daemon set should verify changes to a daemon set status
    - DisruptionController should update/patch PodDisruptionBudget status
    - Job should apply changes to a job status
    - StatefulSet should validate Statefulset Status endpoints
    - Services should complete a service status lifecycle
    - PersistentVolumes CSI Conformance should apply changes to a pv/pvc status
  tests/fast/cluster/api/validation/test_validation_updates.py::test_invalid_updates_are_rejected_with_upstreams_message:
    - ConfigMap should be immutable if `immutable` field is set
  tests/fast/cluster/core/controllers/test_namespace_plan.py::test_pods_are_deleted_before_all_other_objects:
    - OrderedNamespaceDeletion namespace deletion should delete pod first
  tests/fast/cluster/core/kubelet/containers/test_pod_environment.py::test_prefixes_can_contain_all_printable_characters_but_an_equals_sign:
    - ConfigMap should be consumable as environment variable names with various prefixes
    - Secrets should be consumable as environment variable names variable names with various prefixes
  tests/fast/cluster/core/apiserver/admission/plugins/test_storage_and_class_admission.py::test_pods_that_contradict_their_runtime_class_are_rejected:
    - RuntimeClass should reject a Pod requesting a deleted RuntimeClass
    - RuntimeClass should reject a Pod requesting a non-existent RuntimeClass
  tests/real/provisioner/lab/test_lab_workloads.py::test_replicas_spread_over_both_workers:
    - Conformance Tests should have at least two untainted nodes
  tests/fast/cluster/components/apiserver/verbs/test_metadata_of_subresources.py::test_each_subresource_changes_only_its_metadata:
    - Pods should patch a pod status
  tests/fast/cluster/components/apiserver/admission/test_webhooks.py::test_match_conditions_select_requests_and_must_compile:
    - AdmissionWebhook should be able to create and update mutating webhook configurations with match conditions
    - AdmissionWebhook should be able to create and update validating webhook configurations with match conditions
    - AdmissionWebhook should mutate everything except 'skip-me' configmaps
    - AdmissionWebhook should reject mutating webhook configurations with invalid match conditions
    - AdmissionWebhook should reject validating webhook configurations with invalid match conditions
  tests/fast/cluster/components/apiserver/test_discovery.py::test_aggregated_and_legacy_discovery_are_equal:
    - AggregatedDiscovery should support aggregated discovery interface
    - AggregatedDiscovery should support raw aggregated discovery endpoint Accept headers
  tests/fast/cluster/components/apiserver/custom/test_crd_documents.py::test_aggregated_discovery_has_subresources:
    - AggregatedDiscovery should support aggregated discovery interface for CRDs
    - AggregatedDiscovery should support raw aggregated discovery request for CRDs
  tests/fast/cluster/components/apiserver/custom/test_crd_objects.py::test_objects_are_selected_by_selectable_fields:
    - CustomResourceFieldSelectors MUST list and watch custom resources matching the field selector
  tests/fast/cluster/components/apiserver/test_discovery.py::test_the_legacy_documents_are_consistent:
    - Discovery should locate the groupVersion and a resource within each APIGroup
  tests/fast/cluster/components/apiserver/custom/test_crd_objects.py::test_unknown_fields_are_removed_reported_or_rejected:
    - FieldValidation should create/apply a CR with unknown fields for CRD with no validation schema
    - FieldValidation should create/apply a valid CR for CRD with validation schema
    - FieldValidation should create/apply an invalid CR with extra properties for CRD with validation schema
  tests/fast/cluster/components/apiserver/custom/test_crd_objects.py::test_duplicate_keys_in_yaml_bodies_are_reported:
    - FieldValidation should detect duplicates in a CR when preserving unknown fields
  tests/fast/cluster/components/apiserver/verbs/test_list.py::test_all_pages_have_the_same_revision:
    - Servers with support for API chunking should return chunks of results for list calls
  tests/fast/cluster/components/apiserver/verbs/test_list.py::test_an_expired_list_can_continue_with_the_present_objects:
    - Servers with support for API chunking should support continue listing from the last key if the original version has been compacted away, though the list is inconsistent
  tests/fast/cluster/components/apiserver/admission/test_admission_policies.py::test_expressions_can_use_variables_and_the_request:
    - ValidatingAdmissionPolicy should allow expressions to refer variables
  tests/fast/cluster/components/apiserver/admission/test_admission_policies.py::test_a_denial_has_the_reason_and_message_of_the_policy:
    - ValidatingAdmissionPolicy should validate against a Deployment
  tests/fast/cluster/core/controllers/jobs/test_cronjob_plan.py::test_suspended_and_invalid_cronjobs_create_no_jobs:
    - CronJob should not schedule jobs when suspended
  tests/fast/cluster/core/controllers/jobs/test_cronjob_plan.py::test_concurrency_policies:
    - CronJob should not schedule new jobs when ForbidConcurrent
    - CronJob should replace jobs when ReplaceConcurrent
    - CronJob should schedule multiple jobs concurrently
  tests/fast/cluster/components/apiserver/verbs/test_subresources.py::test_the_scale_subresource_changes_the_replicas:
    - Deployment Deployment should have a working scale subresource
    - ReplicaSet Replicaset should have a working scale subresource
    - ReplicationController should get and update a ReplicationController scale
  tests/fast/cluster/components/apiserver/verbs/test_subresources.py::test_evictions_need_and_reduce_the_disruption_budget:
    - DisruptionController should block an eviction until the PDB is updated to allow it
  tests/fast/cluster/core/controllers/workloads/test_disruption_plan.py::test_allowed_disruptions:
    - DisruptionController should observe PodDisruptionBudget status updated
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_ignored_failures_do_not_count:
    - Job should allow to use a pod failure policy to ignore failure matching on DisruptionTarget condition
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_a_rule_for_an_exit_code_ends_the_job:
    - Job should allow to use the pod failure policy on exit code to fail the job early
  tests/fast/cluster/core/controllers/jobs/test_job_plan.py::test_each_index_gets_one_pod_with_its_number:
    - Job should create pods for an Indexed job with completion indexes and specified hostname
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_each_index_has_its_own_limit:
    - Job should execute all indexes despite some failing when using backoffLimitPerIndex
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_a_rule_can_end_an_index:
    - Job should mark indexes as failed when the FailIndex action is matched in podFailurePolicy
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_too_many_failed_indexes_end_the_job:
    - Job should terminate job execution when the number of failed indexes exceeds maxFailedIndexes
  tests/fast/cluster/core/controllers/jobs/test_job_policies.py::test_a_success_policy_ends_the_job_early:
    - Job with successPolicy should succeeded when all indexes succeeded
    - Job with successPolicy succeededCount rule should succeeded even when some indexes remain pending
    - Job with successPolicy succeededIndexes rule should succeeded even when some indexes remain pending
  tests/fast/cluster/api/validation/test_validation_pod_certificates.py::test_projected_certificates:
    - Projected PodCertificate should reject pod creation when MaxExpirationSeconds exceeds maximum (91d)
    - Projected PodCertificate should reject pod creation when MaxExpirationSeconds is less than minimum (1h)
  tests/real/cluster/components/kubelet/volumes/test_certificate_volumes_on_containerd.py::test_a_pod_gets_a_key_and_a_certificate:
    - PodCertificateRequest API should support PodCertificateRequest API operations
    - Projected PodCertificate should issue certificate with default life time (24h) when MaxExpirationSeconds is not set
    - Projected PodCertificate should issue certificate with specified duration (1h) when MaxExpirationSeconds is set
    - Projected PodCertificate should honor UserAnnotations for SPIFFE URI path
  tests/real/cluster/components/kubelet/volumes/test_certificate_volumes_on_containerd.py::test_a_pod_gets_the_trust_anchors_of_a_signer:
    - ClusterTrustBundle should be able to mount a single ClusterTrustBundle by name
    - ClusterTrustBundle should be able to specify multiple CTB volumes
    - ClusterTrustBundle can combine all signer CTBs with an empty label selector
    - ClusterTrustBundle can combine multiple CTBs with signer name and label selector
    - "ClusterTrustBundle should prevent a pod from starting if: sets optional=false and the configured CTB does not exist"
  tests/fast/cluster/components/apiserver/identity/test_service_account_tokens.py::test_other_programs_can_verify_tokens:
    - ServiceAccounts ServiceAccountIssuerDiscovery should support OIDC discovery of service account issuer
  tests/fast/cluster/core/controllers/test_namespace_plan.py::test_a_namespace_gets_a_default_account_and_the_root_ca:
    - ServiceAccounts should guarantee kube-root-ca.crt exist in any namespace
  tests/fast/cluster/components/apiserver/identity/test_requests_by_rights.py::test_access_reviews_return_decisions:
    - SubjectReview should support SubjectReview API operations
  tests/fast/cluster/components/controller_manager/controllers/test_cluster_controllers.py::test_endpoints_of_a_service_are_its_ready_pods:
    - EndpointSlice should create Endpoints and EndpointSlices for Pods matching a Service
    - EndpointsController should create Endpoints for Pods matching a Service
  tests/fast/cluster/core/network/proxy/test_proxy_rules.py::test_a_port_has_the_endpoints_of_all_slices:
    - EndpointSlice should support a Service with multiple endpoint IPs specified in multiple EndpointSlices
    - EndpointSlice should support a Service with multiple ports specified in multiple EndpointSlices
  tests/fast/cluster/core/network/proxy/test_proxy_rules.py::test_one_port_number_can_have_both_protocols:
    - Services should serve endpoints on same port and different protocols
  tests/fast/cluster/components/controller_manager/controllers/test_cluster_controllers.py::test_endpoints_of_users_are_mirrored_into_slices:
    - EndpointSliceMirroring should mirror a custom Endpoints resource through create update and delete
  tests/fast/cluster/components/apiserver/nodes/test_proxy_requests.py::test_the_proxy_forwards_requests_to_pods_and_services:
    - Proxy version v1 A set of valid responses are returned for both pod and service Proxy
    - Proxy version v1 A set of valid responses are returned for both pod and service ProxyWithPath
  tests/fast/cluster/core/kubelet/containers/test_pod_environment.py::test_the_downward_api:
    - Downward API should provide hostIPs as an env var
  tests/fast/cluster/components/apiserver/verbs/test_subresources.py::test_only_the_subresource_adds_ephemeral_containers:
    - Ephemeral Containers should update the ephemeral containers in an existing pod
  tests/real/cluster/kubectl/containers/test_kubectl_debug.py::test_debug_starts_a_shell_that_sees_the_processes_of_its_target:
    - Ephemeral Containers will start an ephemeral container in an existing pod
  tests/real/cluster/components/kubelet/volumes/test_image_volumes_on_containerd.py::test_containers_read_the_files_of_an_image:
    - ImageVolume should succeed with pod and pull policy of Always
  tests/real/cluster/components/kubelet/pods/test_pod_resize_on_containerd.py::test_a_running_container_gets_new_limits:
    - Pod InPlace Resize Container resize pod via the replace endpoint
  tests/fast/cluster/components/kubelet/probes/test_probe_handlers.py::test_grpc:
    - Probing container should *not* be restarted with a GRPC liveness probe
  tests/fast/cluster/components/kubelet/probes/test_probe_handlers.py::test_grpc_without_a_server:
    - Probing container should be restarted with a GRPC liveness probe
  tests/fast/cluster/core/apiserver/admission/plugins/test_storage_and_class_admission.py::test_a_pod_gets_overhead_and_scheduling_of_its_runtime_class:
    - RuntimeClass should schedule a Pod requesting a RuntimeClass and initialize its Overhead
  tests/real/cluster/components/kubelet/pods/test_pod_features_on_containerd.py::test_a_runtime_class_selects_the_handler_of_the_runtime:
    - RuntimeClass should schedule a Pod requesting a RuntimeClass without PodOverhead
  tests/fast/cluster/core/kubelet/containers/test_pod_config.py::test_the_containers_security_context_has_priority:
    - Security Context should support container.SecurityContext.RunAsUser And container.SecurityContext.RunAsGroup
    - Security Context should support pod.Spec.SecurityContext.RunAsUser And pod.Spec.SecurityContext.RunAsGroup
  tests/fast/cluster/core/kubelet/containers/test_pod_config.py::test_configuration_of_a_sandbox:
    - Sysctls should support sysctls
  tests/real/cluster/components/kubelet/volumes/test_certificate_volumes_on_containerd.py::test_the_certificates_of_two_pods_authenticate_both_sides_of_a_connection:
    - Projected PodCertificate should allow server and client pods to establish an mTLS connection
  tests/real/cluster/components/kubelet/volumes/test_certificate_volumes_on_containerd.py::test_a_volume_can_combine_a_hundred_trust_bundles:
    - ClusterTrustBundle should be able to mount a big number (>100) of CTBs
  tests/real/cluster/components/kubelet/volumes/test_certificate_volumes_on_containerd.py::test_a_selector_without_bundles_prevents_the_start_unless_it_is_optional:
    - ClusterTrustBundle should start if only signer name and explicit label selector matches nothing + optional=true
    - ClusterTrustBundle should start if only signer name and nil label selector + optional=true
    - "ClusterTrustBundle should prevent a pod from starting if: sets optional=false and no trust bundle matches query"
  tests/real/cluster/components/kubelet/pods/test_pod_resize_on_containerd.py::test_each_of_six_containers_gets_its_own_resources:
    - Pod InPlace Resize Container burstable pods - extended 6 containers - various operations performed
    - Pod InPlace Resize Container burstable pods - extended resize with equivalents
  tests/real/cluster/components/kubelet/pods/test_pod_generation_on_containerd.py::test_the_kubelet_keeps_up_with_hundreds_of_changes:
    - Pods Extended (pod generation) Pod Generation issue 500 podspec updates
  tests/real/cluster/components/kubelet/pods/test_pod_generation_on_containerd.py::test_each_change_of_the_spec_increases_the_generation:
    - Pods Extended (pod generation) Pod Generation custom-set generation on new pods and graceful delete
    - Pods Extended (pod generation) Pod Generation pod generation should start at 1 and increment per update
  tests/fast/cluster/components/scheduler/test_preemption.py::test_a_preempted_pod_has_the_condition_disruption_target:
    - SchedulerPreemption validates pod disruption condition is added to the preempted pod
  tests/real/cluster/components/kubelet/volumes/test_csi_on_containerd.py::test_the_driver_gets_secrets_and_facts_about_the_pod:
    - CSIInlineVolumes should support CSIVolumeSource in Pod API
  tests/fast/cluster/components/apiserver/test_several_apiservers.py::test_the_kubernetes_service_lists_running_servers:
    - API Server should have Endpoints and EndpointSlices pointing to API Server
  tests/fast/cluster/core/controllers/services/test_endpoints_plans.py::test_pods_that_are_no_endpoints:
    - EndpointSlice should create and delete EndpointSlices for a Service with a selector that matches no pods
  tests/fast/cluster/api/schema/test_schema_decode.py::test_strict_validation_reports_unknown_and_duplicate_fields_in_document_order:
    - FieldValidation should detect unknown and duplicate fields of a typed object
  tests/fast/cluster/components/apiserver/custom/test_crd_objects.py::test_the_types_of_embedded_metadata_are_checked:
    - FieldValidation should detect unknown metadata fields in both the root and embedded object of a CR
  tests/fast/cluster/api/schema/test_known_specs.py::test_other_fields_are_checked_with_a_known_spec:
    - FieldValidation should detect unknown metadata fields of a typed object
  tests/fast/cluster/components/apiserver/admission/test_mutating_policies.py::test_a_sidecar_is_merged_into_the_pod_template_and_gets_defaults:
    - MutatingAdmissionPolicy should mutate a Deployment with annotations
    - MutatingAdmissionPolicy should mutate a Deployment
  tests/fast/cluster/components/apiserver/verbs/test_delete.py::test_a_deleted_namespace_accepts_no_new_objects:
    - Namespaces should apply a finalizer to a Namespace
  tests/fast/cluster/upstream_answers/test_recorded_answers.py::test_responses_match_upstreams:
    - Sysctls should reject invalid sysctls
    - Secrets should be immutable if `immutable` field is set
  tests/fast/cluster/components/apiserver/identity/test_service_account_tokens.py::test_tokens_with_another_audience_are_rejected:
    - ServiceAccounts should create a serviceAccountToken and ensure a successful TokenReview
  tests/real/cluster/components/kubelet/volumes/test_csi_on_containerd.py::test_a_volume_waits_for_its_attachment:
    - VolumeAttachment Conformance should apply changes to a volumeattachment status
