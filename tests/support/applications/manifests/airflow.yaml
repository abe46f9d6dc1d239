apiVersion: v1
kind: ServiceAccount
metadata: {name: airflow}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: airflow}
rules:
- {apiGroups: [""], resources: [pods, pods/log, pods/exec, events], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: airflow}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: airflow}
subjects: [{kind: ServiceAccount, name: airflow}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: airflow}
data:
  product.py: |
    from airflow.providers.cncf.kubernetes.operators.pod import KubernetesPodOperator
    from airflow.sdk import DAG

    def run_pod(name, script, **more):
        return KubernetesPodOperator(task_id=name, image="airflow:3.3.2", cmds=["sh", "-c", script], **more)

    with DAG("product"):
        first = run_pod("first", "echo 6 >/airflow/xcom/return.json", do_xcom_push=True)
        first >> run_pod("second", "echo product $(expr 7 '*' {{ ti.xcom_pull('first') }})")
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: airflow}
spec:
  selector: {matchLabels: {app: airflow}}
  template:
    metadata: {labels: {app: airflow}}
    spec:
      serviceAccountName: airflow
      containers:
      - name: airflow
        image: airflow:3.3.2
        command: [tini, --, sleep, infinity]
        env:
        - {name: AIRFLOW__CORE__DAGS_FOLDER, value: /dags}
        - {name: AIRFLOW__CORE__LOAD_EXAMPLES, value: "false"}
        - name: AIRFLOW_CONN_KUBERNETES_DEFAULT
          value: '{"conn_type": "kubernetes", "extra": {"in_cluster": true, "xcom_sidecar_container_image": "airflow:3.3.2"}}'
        volumeMounts: [{name: dags, mountPath: /dags/product.py, subPath: product.py}]
      volumes: [{name: dags, configMap: {name: airflow}}]
