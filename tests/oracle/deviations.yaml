# Differences between the recorded results of upstream 1.34.3 and ours, with their reasons. After a change, run
# `python -m tests.support.recorded.page`. Every expression must explain a difference.
#
#   differs   regular expressions for lines of the form `SCENARIO [STEP] OBJECT FIELD: UPSTREAM'S | OURS`
#   words     regular expressions for words that both sides drop from their messages

- why: "Later release: FailedScheduling has no words about claims if the pod has none"
  words:
    - ' no new claims to deallocate,|(?<=\.) not found(?="|$)'
- why: "Later release: autoscalers have a generation, the condition ScaledToZero, and other words for a shared selector"
  differs:
    - 'hpa/\S+ \.(metadata.generation|status.observedGeneration|status.conditions.ScaledToZero)'
    - 'event .*pods by selector'
- why: "Later release: claims have the condition Unused"
  differs:
    - 'pvc/\S+ .status.conditions.Unused'
- why: "Later release: maxUnavailable of a StatefulSet has the default 1"
  differs:
    - 'sts/\S+ .spec.updateStrategy.rollingUpdate.maxUnavailable: - \| 1'
- why: "Later release: a suspended Job loses its startTime"
  differs:
    - '^job-.* .status.startTime: "<time>" \| -'

- why: "Timing: routine events come late, are merged, or describe other intermediate steps"
  differs:
    - 'event \w+: \w+ Normal (Successful\w+|ScalingReplicaSet|Completed|SawCompletedJob|NoPods|Suspended|Resumed|WaitFor\w+|FailedBinding)'
    - 'combined from similar|FailedUpdateStatus|^pv\S+ \[events\] event .*storageclass.* not found'
    - '^(?!sched)\S+ \[events\] event \w+: Pod Warning FailedScheduling'
    - '^sched-(random-pre|no-nodes|spread-min|messages)\S* \[events\]'
- why: "Timing: ReplicaSets and EndpointSlices reach their state with another number of writes"
  differs:
    - '(rs|slice)/\S+ \.(metadata.generation|status.observedGeneration)|last-change-trigger-time'
- why: "Timing: ports and taints have another order"
  differs:
    - '^svc-(named|order-of)-ports .*ports\[|^node-goes-silent .*spec.taints'

- why: "Choice: DaemonSets and their pods have no template generation, which only releases before 1.16 used"
  differs:
    - 'pod-template-generation|deprecated.daemonset.template.generation'
- why: "Choice: a deleted object contains its grace period, even if it is 0"
  differs:
    - '.metadata.deletionGracePeriodSeconds: - \| 0'
- why: "Choice: tolerationSeconds count from the taint's timeAdded, so a restart of the controller does not extend them"
  differs:
    - '^taint-with-old-time'
- why: "Choice: nodes do not get the deprecated labels beta.kubernetes.io/os and beta.kubernetes.io/arch"
  differs:
    - '^node-old-labels .*beta.kubernetes.io'

- why: "Upstream's flaw: the status of a DaemonSet stays as it is after a node gets a taint"
  differs:
    - '^ds-\w+-on-tainted-node \[start\] ds/d .status'
- why: "Upstream's flaw: a terminating namespace with a pod reports no remaining content"
  differs:
    - '^ns-pods-first .*NamespaceContentRemaining'
- why: "Upstream's flaw: a waiting pod gets no new attempt when a pod with anti-affinity is deleted"
  differs:
    - '^sched-anti-affinity \[placed\]'
- why: "Upstream's flaw: a single pod must match all terms of a pod affinity"
  differs:
    - '^sched-affinity-to-two-pods'

- why: "Fault: a DaemonSet keeps one more unused revision"
  differs:
    - '^ds-on-delete .*rev/\S+ count: 0 \| 1'
- why: "Fault: a terminating pod of a DaemonSet is not counted"
  differs:
    - '^ds-terminating-pod .*ds/d .status'
- why: "Fault: a budget that cannot be computed has another observedGeneration"
  differs:
    - '^pdb-over-job.*observedGeneration'
- why: "Fault: FailedScheduling lacks the part about preemption, names the taint, and has older words for some filters"
  words:
    - '(?<=\.) preemption: [^"]*'
    - '(?<=untolerated taint)( \{[^}]*\}|\(s\))'
  differs:
    - '^sched-(node-affinity|volumes) \[(field|wrong-zone|second|events)\]'
- why: "Fault: fields and labels are missing"
  differs:
    - 'pod/\S+ \.status(.conditions.\w+)?.observedGeneration: \d+ \| -'
    - 'pod/\S+ .metadata.generateName: "\w-" \| -'
    - 'rev/\S+ .metadata.labels.(controller.kubernetes.io/hash|controller-revision-hash)'
    - 'sts/\S+ .status.collisionCount: 0 \| -'
    - 'job/\S+ .metadata.labels.(batch.kubernetes.io/)?(controller-uid|job-name): \S+ \| -'
    - '(deploy|rs)/\S+ .status.terminatingReplicas: \d+ \| -'
- why: "Fault: events are missing, extra or have other words"
  differs:
    - 'event .*(RemovingNode|Cancelling deletion|MissingJob|SucceededDaemonPod|RecreatingFailedPod|UnmanagedPods)'
    - 'event .*(MultiplePodDisruptionBudgets|TooManyMissedTimes|Warning FailedCreate)'
