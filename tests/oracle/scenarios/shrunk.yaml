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
