# The name of a case begins with its first kind.
job-work-queue-suspended-after-a-success:
  kinds: job
  actions:
    - [job, j, {pod: {nodeName: shared}, parallelism: 2}]
    - [end_pod, 0, 0]
    - [set, job, j, {suspend: true}]
ep-mirrored-address-changes:
  kinds: ep slice
  actions:
    - [add, ep, s, {subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}]
    - [add, svc, s, {spec: {ports: [{port: 80}]}}]
    - [patch, ep, s, {subsets: [{addresses: [{ip: 192.0.2.2}], ports: [{port: 80}]}]}]
sts-cd0bf4d444: # an ordered set does not restore the label of an unavailable pod
  kinds: sts rev pvc
  actions:
    - [workload, sts, w, 3, {pod: {nodeName: shared}, updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}}]
    - [set, sts, w, {replicas: 1}]
    - [set, sts, w, {minReadySeconds: 500}]
    - [set_image, sts, w, v3]
    - [delete_pod, 1]
    - [label_pod, 3, statefulset.kubernetes.io/pod-name, null]
sts-label-removed-behind-a-terminating-pod:
  kinds: sts
  actions:
    - [workload, sts, w, 2, {pod: {nodeName: shared}}]
    - [hold, true]
    - [delete_pod, 0]
    - [label_pod, 0, statefulset.kubernetes.io/pod-name, null]
sts-retention-while-unready:
  kinds: sts pvc
  actions:
    - - workload
      - sts
      - w
      - 1
      - pod: {nodeName: shared}
        persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
        volumeClaimTemplates: &claims
          - metadata: {name: data}
            spec: {accessModes: [ReadWriteOnce], storageClassName: "", resources: {requests: {storage: 1Gi}}}
    - [report_pod, 0, {ready: false}]
    - [set, sts, w, {persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain}}]
job-deleted-pods-fail-no-index:
  kinds: job
  actions:
    - - job
      - j
      - {pod: {nodeName: shared}, parallelism: 3, completionMode: Indexed, completions: 3, backoffLimitPerIndex: 0, maxFailedIndexes: 0}
    - [end_pod, 1, 1]
job-suspended-without-completions:
  kinds: job
  actions:
    - [job, j, {pod: {nodeName: shared}, suspend: true, completionMode: Indexed, completions: 1}]
    - [set, job, j, {parallelism: 0, completions: 0}]
job-back-off-beside-a-ready-pod:
  kinds: job
  actions:
    - [job, j, {pod: {nodeName: shared}, parallelism: 2, completionMode: Indexed, completions: 2}]
    - [report_pod, 0, {code: 1, age_s: -3000}]
ep-unready-pod-ends:
  kinds: ep slice
  actions:
    - [nodes, 1]
    - [pod, p, bad, {"on": n1}]
    - [add, svc, s, {spec: {selector: {app: a}, ports: [{port: 80}]}}]
    - [report_pod, 0, {code: 0}]
pv-reference-removed:
  kinds: pv pvc
  actions:
    - [add_storage, pv, v, 1, [ReadWriteOnce], {}]
    - [add_storage, pvc, c, 1, [ReadWriteOnce], {}]
    - [set, pv, v, {claimRef: null}]
pv-reserved-with-more-modes:
  kinds: pv pvc
  actions:
    - [add_storage, pv, free, 2, [ReadWriteOnce], {}]
    - [add_storage, pv, reserved, 1, [ReadWriteOnce, ReadOnlyMany], {claim: c}]
    - [add_storage, pvc, c, 1, [ReadWriteOnce], {}]
pv-restored-for-a-lost-claim:
  kinds: pv pvc
  actions:
    - [add_storage, pv, v, 1, [ReadWriteOnce], {}]
    - [add_storage, pvc, c, 1, [ReadWriteOnce], {}]
    - [delete, pv, v]
    - [patch, pv, v, {metadata: {finalizers: null}}]
    - [add_storage, pv, v, 1, [ReadWriteOnce], {}]
cm-foreground-deletion-after-another:
  kinds: cm
  actions:
    - [add, cm, a, {meta: {}}]
    - [add, cm, b, {meta: {}}]
    - [add, cm, c, {meta: {finalizers: [example.com/hold]}}]
    - [set_owners, b, [a]]
    - [set_owners, c, [b, a]]
    - [delete, cm, c, Foreground]
    - [delete, cm, a, Foreground]
sts-scaled-up-while-a-pod-terminates:
  kinds: sts pvc
  actions:
    - - workload
      - sts
      - w
      - 2
      - {pod: {nodeName: shared}, persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}, volumeClaimTemplates: *claims}
    - [hold, true]
    - [set, sts, w, {replicas: 0}]
    - [set, sts, w, {replicas: 2}]
pv-deleted-and-reference-removed:
  kinds: pv pvc
  actions:
    - [add_storage, pv, v, 1, [ReadWriteOnce], {}]
    - [add_storage, pvc, c, 1, [ReadWriteOnce], {}]
    - [delete, pv, v]
    - [set, pv, v, {claimRef: null}]
job-work-queue-loses-a-slow-pod:
  kinds: job
  actions:
    - [job, j, {pod: {nodeName: shared}, parallelism: 2, podReplacementPolicy: Failed}]
    - [end_pod, 0, 0]
    - [hold, true]
    - [delete_pod, 0]
    - [hold, false]
job-work-queue-loses-a-fast-pod:
  kinds: job
  actions:
    - [job, j, {pod: {nodeName: shared}, parallelism: 2, podReplacementPolicy: Failed}]
    - [end_pod, 0, 0]
    - [delete_pod, 0]
ep-pod-in-a-zone:
  kinds: ep slice
  actions:
    - ["nodes", 2, ["za", "zb"]]
    - ["pod", "p", "v1", {"on": "n2"}]
