# Differences between the recorded results of upstream 1.34.3 and ours, with their reasons. After a change, run
# `python -m tests.support.recorded.page`. Every expression must explain a difference.
#
#   differs   regular expressions for lines of the form `SCENARIO [STEP] OBJECT FIELD: UPSTREAM'S | OURS`
#   words     regular expressions for words that both sides drop from their messages

- why: "Later release: FailedScheduling has no words about claims if the pod has none"
  words:
    - ' no new claims to deallocate,'
- why: "Later release: FailedScheduling reports on preemption also if a claim is missing or unbound"
  words:
    - '(?<=(?:" not found|olumeClaims)\.) (not found|preemption: [^"]*)'
- why: "Later release: autoscalers have a generation, the condition ScaledToZero, and other words for a shared selector"
  differs:
    - 'hpa/\S+ \.(metadata.generation|status.observedGeneration|status.conditions.ScaledToZero)'
    - 'event .*pods by selector'
- why: "Later release: pods get the zone and region of their node as labels"
  differs:
    - 'pod/\S+ .metadata.labels.topology.kubernetes.io/(zone|region): - \|'
- why: "Later release: claims have the condition Unused"
  differs:
    - 'pvc/\S+ .status.conditions.Unused'
- why: "Later release: maxUnavailable of a StatefulSet has the default 1"
  differs:
    - 'sts/\S+ .spec.updateStrategy.rollingUpdate.maxUnavailable: - \| 1'
- why: "Later release: a suspended Job loses its startTime"
  differs:
    - '^job-.* .status.startTime: "<time>" \| -'
- why: "Later release: a Parallel StatefulSet first replaces its unavailable old pods (pull request 137666 of Kubernetes)"
  differs:
    - '^sts-parallel-min-ready \[(then|order)'
- why: "Later release: a StatefulSet with OnDelete completes its update (pull request 136833 of Kubernetes)"
  differs:
    - '^sts-on-delete .*status.current(Revision|Replicas)'
- why: "Later release: the events of a StatefulSet begin with a capital letter"
  words:
    - '(?<=FailedCreate: )[cC](?=reate Pod)'
- why: "Later release: a Job with ready pods updates its status during a back-off (Kubernetes issue 139428)"
  differs:
    - '^job-back-off-beside-a-ready-pod \[1'
- why: "Varies by release: the ports of Endpoints and EndpointSlices are sorted by name. Upstream sorts them by a hash of their Go structs, and has changed that of slices from MD5 to FNV"
  differs:
    - '^svc-(named|order-of)-ports .*ports\['

- why: "Timing: routine events come late, are merged, or describe other intermediate steps"
  differs:
    - 'event \w+: \w+ Normal (Successful\w+|ScalingReplicaSet|Completed|SawCompletedJob|NoPods|Suspended|Resumed|WaitFor\w+|FailedBinding|ExternalProvisioning)'
    - 'combined from similar|FailedUpdateStatus|^pv\S+ \[events\] event .*storageclass.* not found'
    - '^(?!sched)\S+ \[events\] event \w+: Pod Warning FailedScheduling'
    - '^sched-(random-pre|no-nodes|spread-min|messages)\S* \[events\]'
- why: "Timing: ReplicaSets and EndpointSlices reach their state with another number of writes"
  differs:
    - '(rs|slice)/\S+ \.(metadata.generation|status.observedGeneration)|last-change-trigger-time'
- why: "Timing: if the deletion of its last pod completes a Job without completions, we can notice it before the pod fails"
  differs:
    - '^job-work-queue-loses-a-fast-pod \[2 delete_pod\] job/j .status.failed: 1'
- why: "Timing: an event names an arbitrary one of a pod's budgets"
  words:
    - '(?<=Chose )"\S+" (?=arbitrarily)'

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
- why: "Upstream's flaw: a CronJob with an irregular schedule can skip its last missed run"
  differs:
    - '^cron-day-of-month-or-week \[jobs\] value: (\["a-\d+", "b-\d+", )("d-.*\]) \| \1"c-\d+", \2'
- why: "Upstream's flaw: a mirrored EndpointSlice loses its generateName in an update"
  differs:
    - '^ep-.* slice/\S+ .metadata.generateName: - \| "s-"'
- why: "Upstream's flaw: a pod that ends while it is not ready stays an endpoint"
  differs:
    - '^ep-unready-pod-ends \[3'
- why: "Upstream's flaw: a claim prefers a free volume with fewer access modes to the volume that is reserved for it"
  differs:
    - '^pv-reserved-with-more-modes \[2'
- why: "Upstream's flaw: a deleted volume disappears if it loses its claimRef, although its claim is bound"
  differs:
    - '^pv-deleted-and-reference-removed \[3'
- why: "Upstream's flaw: a finished foreground deletion still counts as a cycle, so an owner stops blocking"
  differs:
    - '^cm-foreground-deletion-after-another .*blockOwnerDeletion: false \| true'
