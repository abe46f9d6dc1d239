apiVersion: v1
kind: ServiceAccount
metadata: {name: rsyslog}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: application-rsyslog}
rules:
- {apiGroups: [""], resources: [pods, namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: application-rsyslog}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: application-rsyslog}
subjects: [{kind: ServiceAccount, name: rsyslog, namespace: rsyslog}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: rsyslog}
data:
  rsyslog.conf: |
    global(workDirectory="/tmp")
    module(load="imfile")
    module(load="mmkubernetes"
           tls.cacert="/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"
           tokenfile="/var/run/secrets/kubernetes.io/serviceaccount/token")
    template(name="line" type="string" string="%$!kubernetes!labels!phase% %msg%\n")
    input(type="imfile" file="/var/log/containers/writer-*_rsyslog_*.log" tag="pod" addmetadata="on")
    action(type="mmkubernetes")
    action(type="omfile" file="/tmp/collected" template="line")
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: rsyslog}
spec:
  selector: {matchLabels: {app: rsyslog}}
  template:
    metadata: {labels: {app: rsyslog}}
    spec:
      serviceAccountName: rsyslog
      containers:
      - name: rsyslog
        image: rsyslog:8.2302
        command: [rsyslogd, -n, -f, /config/rsyslog.conf]
        volumeMounts: [{name: config, mountPath: /config}, {name: logs, mountPath: /var/log, readOnly: true}]
      volumes: [{name: config, configMap: {name: rsyslog}}, {name: logs, hostPath: {path: /var/log}}]
