# Where our answers differ from those recorded from kube-apiserver 1.34.3, and why: what a later release does otherwise, or the kind before the colon.
wordings:
  - {was: "must be no more than (\\d+) characters", is: "must be no more than \\1 bytes", why: "the length of a name is counted in bytes"}
  - {was: "StorageError: invalid object, Code: 4, Key: \\S+, ResourceVersion: 0, AdditionalErrorMsg: ", is: "", why: "clients do not see how the store identifies objects"}
  - {was: "(?s)\\n@@ .*", is: "", why: "the message does not contain the difference between both specs"}
deviations:
  - why: "later releases look for the permission of constrained impersonation first, and name it in the message"
    differs:
      - "details.kind * → configmaps"
      - "details.name * → None"
      - "message*"
    in:
      - "access/impersonation/not allowed"
      - "access/impersonation/account not allowed"
  - why: "the message has other words"
    differs:
      - "message*"
    in:
      - "access/escalation/more than own"
      - "access/reviews/self of nothing"
      - "access/reviews/self of both"
      - "cluster/secrets/docker not JSON"
      - "cluster/limit-ranges/minimum above maximum"
      - "cluster/limit-ranges/default above maximum"
      - "cluster/accounts/token bound to a map"
      - "cluster/storage/no capacity"
      - "cluster/storage/capacity of cpu"
      - "cluster/storage/driver mode"
      - "cluster/priorities/system name"
      - "cluster/nodes/same taints"
      - "cluster/certificates/no request"
      - "cluster/certificates/no signer"
      - "cluster/certificates/no usages"
      - "cluster/webhooks/no side effects"
      - "cluster/webhooks/plain url"
      - "cronjobs/cron-jobs/schedule out of range"
      - "cronjobs/cron-jobs/long name"
      - "pods/pod-volumes/projected two in one"
      - "pods/pod-security/sysctl name"
      - "pods/pod-spec/dns search"
      - "pods/pod-spec/toleration value"
      - "pods/pod-updates/no deadline"
      - "pods/pod-updates/other namespace"
      - "pods/pod-updates/patched namespace"
      - "pods/pod-updates/patched version"
      - "protocol/accept/table with nonsense"
      - "protocol/patches/malformed merge"
      - "protocol/patches/merge is null"
      - "protocol/apply/no kind"
      - "protocol/apply/no version"
      - "protocol/apply/other kind"
      - "protocol/versions/list at nonsense"
      - "protocol/versions/list negative"
      - "protocol/lists/bad token"
      - "protocol/lists/bad base64"
      - "services/endpoints/no address"
      - "services/endpoints/bad address"
      - "services/endpoint-slices/address of other family"
      - "services/ingresses/nothing"
      - "services/network-policies/protocol"
      - "services/network-policies/type"
      - "statuses/attachment-status/long error"
      - "statuses/device-status/not allocated"
      - "workloads/deployments/no template"
      - "workloads/deployments/active deadline"
      - "workloads/replica-sets/no template"
      - "workloads/jobs/manual selector of others"
      - "writes/applied-duplicates/in conflict with stored ones"
      - "writes/owner-references/owner removed"
      - "writes/owner-references/blocking"
      - "writes/owner-references/becomes blocking"
  - why: "the message about a malformed body has other words"
    differs:
      - "message*"
    in:
      - "access/reviews/malformed"
      - "access/reviews/other kind"
      - "cluster/accounts/token of other kind"
      - "pods/pod-updates/patched kind"
      - "protocol/bodies/empty"
      - "protocol/bodies/not JSON"
      - "protocol/bodies/text"
      - "protocol/bodies/list"
      - "protocol/bodies/number"
      - "protocol/bodies/string"
      - "protocol/bodies/trailing text"
      - "protocol/bodies/other kind"
      - "protocol/bodies/unknown kind"
      - "protocol/bodies/other version"
      - "protocol/bodies/other group"
      - "protocol/bodies/malformed version"
      - "protocol/bodies/kind is a number"
      - "protocol/bodies/list kind"
      - "protocol/bodies/not yaml"
      - "protocol/patches/merge wrong type"
      - "protocol/patches/wrong type"
      - "protocol/strategic-patches/wrong type"
      - "protocol/apply/empty"
      - "workloads/deployments/scaled by something else"
  - why: "1.37 adds a status to CSINodes"
    differs:
      - "+object.status"
    in:
      - "cluster/storage/csi node"
  - why: "releases after 1.34 added metadata.generation to more kinds"
    differs:
      - "+object.metadata.generation"
      - "~object.metadata.generation*"
      - "~changes.0.3: 'description' → 'description metadata.generation=2'"
    in:
      - "cluster/priorities/described"
      - "workloads/autoscalers/created"
  - why: "the message about a malformed patch has other words"
    differs:
      - "message*"
    in:
      - "protocol/patches/merge is a list"
      - "protocol/patches/malformed JSON patch"
      - "protocol/patches/JSON patch is an object"
      - "protocol/strategic-patches/retain keys without one"
      - "protocol/strategic-patches/malformed"
      - "protocol/strategic-patches/is a list"
      - "protocol/apply/malformed"
  - why: "the message about an invalid selector contains the selector"
    differs:
      - "message*"
    in:
      - "protocol/lists/bad selector"
      - "protocol/lists/bad operator"
      - "protocol/lists/bad value"
      - "protocol/lists/unclosed"
      - "protocol/watches/bad selector"
      - "protocol/deletes/many with bad selector"
  - why: "1.35 to 1.37 serve more resources, and store some in other versions"
    differs:
      - "+object.apiVersion"
      - "~object.resources*"
      - "~object.resources.0.storageVersionHash*"
      - "~object.resources.6.storageVersionHash*"
    in:
      - "protocol/discovery/storage v1"
      - "protocol/discovery/certificates v1"
      - "protocol/discovery/admission v1"
      - "protocol/discovery/extensions v1"
      - "protocol/discovery/core v1"
  - why: "1.36 allows names of Services that begin with a digit; the message about dots is that of other labels"
    differs:
      - "code 422 → 201"
      - "message*"
    in:
      - "services/service-faults/digit name"
      - "services/service-faults/dotted name"
  - why: "the cause has another reason"
    differs:
      - "+cause FieldValueDuplicate spec.ports[1].nodePort"
      - "-cause FieldValueInvalid spec.ports[1].nodePort"
    in:
      - "services/service-faults/same node ports"
  - why: "1.36 has constrained impersonation, and the error names its verb"
    differs:
      - "details.kind *"
      - "details.name *"
      - "message *"
    in:
      - "access/impersonation/not allowed"
      - "access/impersonation/account not allowed"
  - why: "1.37 scales to zero by metrics that need no pods"
    differs:
      - "-cause FieldValueInvalid spec.minReplicas"
    in:
      - "workloads/autoscalers/minimum zero"
  - why: "the answer has a reason"
    differs:
      - "reason  → InternalError"
    in:
      - "workloads/budgets/eviction"
  - why: "Security: a user without the permission to bind a role does not see whether the role exists"
    differs:
      - "code 404 → 403"
    in:
      - "access/escalation/binding of more"
  - why: "Invalid request: an invalid request never causes a 5xx answer"
    differs:
      - "code 500 → 400"
      - "code 500 → 409"
      - "code 500 → 422"
    in:
      - "access/impersonation/group without user"
      - "access/impersonation/extra without user"
      - "pods/pod-subresources/binding without target"
      - "pods/pod-subresources/binding to nothing"
      - "pods/pod-subresources/binding to a service"
      - "protocol/bodies/with version"
      - "protocol/strategic-patches/order without what is given"
      - "protocol/strategic-patches/no merge key"
      - "protocol/strategic-patches/unknown directive"
      - "protocol/apply/unknown field"
      - "protocol/apply/wrong type"
      - "protocol/apply/same key twice"
      - "writes/applied-duplicates/variables"
      - "writes/applied-duplicates/ports"
      - "writes/applied-duplicates/finalizers"
      - "writes/changes-of-custom-resources/same key by default"
      - "writes/changes-of-custom-resources/same value"
      - "protocol/versions/nonsense version"
      - "protocol/versions/read at nonsense"
      - "protocol/watches/nonsense version"
      - "protocol/deletes/malformed options"
      - "protocol/deletes/other kind"
      - "service_updates/load-balancer-updates/health check on a node port"
  - why: "Invalid request: an update cannot set a new cluster IP for an ExternalName Service"
    differs:
      - "code 200 → 422"
    in:
      - "service_updates/load-balancer-updates/external name with an address"
  - why: "Invalid request: if a Service has wrong cluster IPs or families and further faults, the answer can name other faults"
    differs:
      - "-cause FieldValueInvalid spec.ipFamilyPolicy"
      - "+cause FieldValueForbidden spec.healthCheckNodePort"
    in:
      - "service_updates/load-balancer-updates/two faults"
  - why: "Invalid request: an error contains the name of the object"
    differs:
      - "details.kind None → LocalSubjectAccessReview"
      - "details.kind None → SelfSubjectAccessReview"
      - "details.kind None → SubjectAccessReview"
      - "details.name None → a"
    in:
      - "access/reviews/self of nothing"
      - "access/reviews/self of both"
      - "access/reviews/other of nobody"
      - "access/reviews/local elsewhere"
      - "cluster/accounts/short token"
      - "cluster/accounts/long token"
  - why: "Invalid request: the answer has one cause for a field that cannot change"
    differs:
      - "-cause FieldValueInvalid endpoints[0].addresses"
      - "-cause FieldValueInvalid spec.selector"
    in:
      - "services/endpoint-slices/address of other family"
      - "workloads/jobs/own selector"
  - why: "Invalid request: a cause contains the name of the field in the object"
    differs:
      - "+cause FieldValueInvalid spec.loadBalancerSourceRanges[0]"
      - "-cause FieldValueInvalid spec.LoadBalancerSourceRanges[0]"
    in:
      - "services/service-faults/source range"
      - "validation/values-that-are-dropped/range with a mask"
  - why: "Kubelets: a pod can have several addresses of one IP family, because our earlier kubelets report all that the network plugin assigns"
    differs:
      - "code 422 → 200"
    in:
      - "statuses/pod-status/two addresses of a family"
  - why: "Kubelets: a status can report the next run of a container despite its restart policy, because a new sandbox or image starts it again"
    differs:
      - "code 422 → 200"
    in:
      - "statuses/pod-status/next run"
  - why: "Invalid request: errors in the request have precedence over missing objects in the cluster"
    differs:
      - "code 400 → 404"
      - "code 404 → 400"
    in:
      - "pods/pod-subresources/exec without command"
      - "protocol/paths/name of dots"
  - why: "Invalid request: a body with null is rejected as a bad request"
    differs:
      - "code 422 → 400"
    in:
      - "protocol/bodies/null"
  - why: "Invalid request: the answer for an unknown path is a Status"
    differs:
      - "+message"
      - "+reason"
      - "-text"
      - "-type"
      - "~text*"
    in:
      - "protocol/paths/nothing"
      - "protocol/paths/unknown group"
      - "protocol/paths/unknown check"
  - why: "Invalid request: the message lists everything that is accepted"
    differs:
      - "message*"
    in:
      - "protocol/patches/no type"
      - "protocol/patches/unknown type"
  - why: "Invalid request: the error for a JSON patch contains the operation that failed"
    differs:
      - "+cause UnexpectedServerResponse "
    in:
      - "json_patches/indexes-of-lists/add before the first"
      - "json_patches/indexes-of-lists/remove before the first"
      - "json_patches/operations-without-a-value/test of a present member"
      - "paths_and_nulls/nulls/appended"
      - "protocol/patches/test fails"
      - "protocol/patches/unknown op"
      - "protocol/patches/no path"
      - "protocol/patches/add below nothing"
      - "protocol/patches/index out of range"
  - why: "Cost: the items of a JSON list contain their kind, because the answer contains the stored bytes. Cutting it out raises the time to join 5,000 items of 3 kB from 5.1 to 9.3 ms"
    differs:
      - "~kept.items/0/kind*"
      - "+object.items.0.kind"
      - "+object.items.0.apiVersion"
    in:
      - "cluster/component-statuses/by name"
      - "protocol/lists/all"
  - why: "1.36 can also restart all containers of a pod"
    differs:
      - "message*"
    in:
      - "pods/pod-restart-rules/rules no action"
      - "pods/pod-restart-rules/rules wrong action"
  - why: "1.36 allows restart rules for sidecars"
    differs:
      - "code 422 → 201"
    in:
      - "pods/pod-restart-rules/rules of a sidecar"
  - why: "later releases also require the restart policy of an init container with restart rules"
    differs:
      - "code 201 → 422"
    in:
      - "pods/pod-restart-rules/rules of an init container without policy"
  - why: "later releases have the effect None for taints of devices"
    differs:
      - "message*"
    in:
      - "rare_kinds/invalid-rare-fields/device effect"
  - why: "later releases set the default of a StatefulSet's maxUnavailable"
    differs:
      - "+object.spec.updateStrategy.rollingUpdate.maxUnavailable"
    in:
      - "rare_kinds/invalid-rare-fields/unlimited history"
      - "workloads/stateful-sets/created"
