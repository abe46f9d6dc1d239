# CronJobs: the older release has them as v1beta1 beside Jobs of v1, hence apart.
at: /apis/batch/v1/namespaces/${ns}/cronjobs
objects:
  cronjob:
    apiVersion: batch/v1
    kind: CronJob
    metadata: {name: often}
    spec: {schedule: "*/5 * * * *", jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: "busybox:1"}]}}}}}
scenarios:
  cron-jobs:
    created: {POST: , body: cronjob}
    no schedule: {POST: , body: cronjob, set: {metadata/name: x}, drop: [spec/schedule]}
    bad schedule: {POST: , body: cronjob, set: {metadata/name: x, spec/schedule: "* * *"}}
    schedule out of range: {POST: , body: cronjob, set: {metadata/name: x, spec/schedule: "61 * * * *"}}
    word: {POST: , body: cronjob, set: {metadata/name: hourly, spec/schedule: "@hourly"}, keep: [spec/schedule]}
    bad word: {POST: , body: cronjob, set: {metadata/name: x, spec/schedule: "@never"}}
    concurrency: {POST: , body: cronjob, set: {metadata/name: x, spec/concurrencyPolicy: Maybe}}
    negative: {POST: , body: cronjob, set: {metadata/name: x, spec/startingDeadlineSeconds: -1, spec/successfulJobsHistoryLimit: -1, spec/failedJobsHistoryLimit: -1}}
    always: {POST: , body: cronjob, set: {metadata/name: x, spec/jobTemplate/spec/template/spec/restartPolicy: Always}}
    selector: {POST: , body: cronjob, set: {metadata/name: x, spec/jobTemplate/spec/selector: {matchLabels: {a: b}}}}
    long name: {POST: , body: cronjob, set: {metadata/name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
    suspended: {PATCH: ./often, as: merge, body: {spec: {suspend: true}}, keep: [spec/suspend]}
