apiVersion: v1
kind: ServiceAccount
metadata: {name: spark}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: spark}
rules:
- {apiGroups: [""], resources: [pods, services, configmaps, persistentvolumeclaims], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: spark}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: spark}
subjects: [{kind: ServiceAccount, name: spark}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: spark}
data:
  spark.conf: |
    spark.submit.deployMode cluster
    spark.executor.instances 1
    spark.executor.memory 512m
    spark.driver.memory 512m
    spark.kubernetes.namespace spark
    spark.kubernetes.driver.request.cores 500m
    spark.kubernetes.executor.request.cores 500m
    spark.kubernetes.container.image spark:4.1.2
    spark.kubernetes.authenticate.driver.serviceAccountName spark
    spark.kubernetes.submission.waitAppCompletion false
    spark.kubernetes.driver.pod.name driver
    spark.kubernetes.driver.podTemplateFile /job/pod.yaml
    spark.kubernetes.executor.podTemplateFile /job/pod.yaml
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.mount.path /scratch
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.claimName OnDemand
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.storageClass local-path
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.sizeLimit 1Gi
  pod.yaml: |
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: spark, command: [sh, /job/start.sh], volumeMounts: [{name: job, mountPath: /job}]}]
      volumes: [{name: job, configMap: {name: spark}}]
  # Spark passes the pod's role as the first argument. Its package contains no program that reads it.
  start.sh: |
    if [ "$1" = driver ]; then
      shift
      exec spark-submit --deploy-mode client --conf "spark.driver.bindAddress=$SPARK_DRIVER_BIND_ADDRESS" "$@"
    fi
    exec java $(env | sed -n 's/^SPARK_JAVA_OPT_[0-9]*=//p') "-Xmx$SPARK_EXECUTOR_MEMORY" -cp '/opt/spark/jars/*' \
      org.apache.spark.scheduler.cluster.k8s.KubernetesExecutorBackend --podName "$SPARK_EXECUTOR_POD_NAME" \
      --app-id "$SPARK_APPLICATION_ID" --executor-id "$SPARK_EXECUTOR_ID" --cores "$SPARK_EXECUTOR_CORES" \
      --hostname "$SPARK_EXECUTOR_POD_IP" --driver-url "$SPARK_DRIVER_URL"
  job.py: |
    import os, time
    from pyspark import SparkContext

    with SparkContext() as spark:
        for phase in ("before", "after"):
            while not os.path.exists(f"/tmp/{phase}"):
                time.sleep(0.2)
            sums = spark.range(1000, numSlices=2).keyBy(lambda n: n % 2).reduceByKey(lambda a, b: a + b)
            print(phase, sorted(sums.collect()), flush=True)
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: submitter}
spec:
  selector: {matchLabels: {app: submitter}}
  template:
    metadata: {labels: {app: submitter}}
    spec:
      automountServiceAccountToken: false
      containers:
      - name: submitter
        image: spark:4.1.2
        command: [tini, --, sleep, infinity]
        env: [{name: KUBECONFIG, value: /tmp/kubeconfig}]
        volumeMounts: [{name: job, mountPath: /job}]
      volumes: [{name: job, configMap: {name: spark}}]
