# Where objects differ from those recorded from kube-apiserver 1.34.3. The format is that of deviations.yaml, with KIND or
# KIND/SUBRESOURCE as steps.
wordings: []
deviations:
  - why: "1.37 adds a status to CSINodes"
    differs: ["+object.status"]
    in: [CSINode]
  - why: "releases after 1.34 omit the devices of an empty ResourceSlice instead of writing null"
    differs: ["-object.spec.devices"]
    in: [ResourceSlice]
  - why: "releases after 1.34 added metadata.generation to more kinds"
    differs: ["+object.metadata.generation"]
    in: [HorizontalPodAutoscaler, HorizontalPodAutoscaler/status]
  - why: "1.35 enabled maxUnavailable of StatefulSets, and 1.36 allocationTimestamp of ResourceClaims"
    differs: ["+object.spec.updateStrategy.rollingUpdate.maxUnavailable", "+object.status.allocation.allocationTimestamp"]
    in: [StatefulSet, StatefulSet/status, ResourceClaim/status]
  - why: "Upstream's flaw: the status of a container keeps its stop signal although the feature gate is off"
    differs: ["-object.status.containerStatuses.0.stopSignal"]
    in: [Pod/status]
  - why: "Invalid request: status.storedVersions of a definition cannot lose the storage version, because objects would become unreadable"
    differs: ["code 200 → 422"]
    in: [CustomResourceDefinition/status]
