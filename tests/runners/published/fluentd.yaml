# The collector's permissions, and a receiver that prints the records of the pod `writer`.
apiVersion: v1
kind: ServiceAccount
metadata: {name: fluentd, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: fluentd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: fluentd, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: fluentd}
data:
  fluent.conf: |
    <source>
      @type forward
      port 18080
    </source>
    <match kubernetes.var.log.containers.writer_*.log>
      @type stdout
      <format>
        @type json
      </format>
    </match>
    <match **>
      @type null
    </match>
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: fluentd}
spec:
  selector: {matchLabels: {app: logs}}
  template:
    metadata: {labels: {app: logs}}
    spec:
      containers:
        - name: fluentd
          image: fluent/fluentd-kubernetes-daemonset:v1-debian-forward
          readinessProbe: {tcpSocket: {port: 18080}}
          volumeMounts: [{name: config, mountPath: /fluentd/etc}]
      volumes: [{name: config, configMap: {name: fluentd}}]
---
apiVersion: v1
kind: Service
metadata: {name: logs}
spec: {selector: {app: logs}, ports: [{port: 18080}]}
