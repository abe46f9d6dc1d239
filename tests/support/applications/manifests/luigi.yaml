apiVersion: v1
kind: ServiceAccount
metadata: {name: luigi}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: luigi}
rules:
- {apiGroups: [batch], resources: [jobs], verbs: [create, get, list, patch, delete]}
- {apiGroups: [""], resources: [pods, pods/log], verbs: [get, list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: luigi}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: luigi}
subjects: [{kind: ServiceAccount, name: luigi}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: luigi}
data:
  tasks.py: |
    from luigi import Parameter
    from luigi.contrib.kubernetes import KubernetesJobTask

    class Multiply(KubernetesJobTask):
        phase = Parameter()
        name = "multiply"
        auth_method = "service-account"
        kubernetes_namespace = "luigi"
        # By default, Luigi waits only 5 s for its pod. After an apiserver's restart, controllers can need longer.
        pod_creation_wait_interal = 20  # Luigi's spelling
        print_pod_logs_on_exit = True
        spec_schema = {
            "containers": [{"name": "task", "image": "luigi:3.6.0", "command": ["python3", "-c", "print('product', 6 * 7)"]}]
        }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: luigi}
spec:
  selector: {matchLabels: {app: luigi}}
  template:
    metadata: {labels: {app: luigi}}
    spec:
      serviceAccountName: luigi
      containers:
      - name: luigi
        image: luigi:3.6.0
        command: [luigid, --state-path=/tmp/state]
        env: [{name: PYTHONPATH, value: /tasks}]
        readinessProbe: {tcpSocket: {port: 8082}, periodSeconds: 2}
        volumeMounts: [{name: tasks, mountPath: /tasks}]
      volumes: [{name: tasks, configMap: {name: luigi}}]
