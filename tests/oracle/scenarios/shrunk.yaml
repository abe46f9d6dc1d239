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
