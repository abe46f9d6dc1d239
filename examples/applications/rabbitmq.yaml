# Two RabbitMQ brokers that find each other in the Endpoints of their Service.
# Apply this file in the namespace `rabbitmq`. The Secret `rabbitmq` must contain a `password`.
apiVersion: v1
kind: ServiceAccount
metadata: {name: rabbitmq}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rabbitmq}
rules:
- {apiGroups: [""], resources: [endpoints], verbs: [get]}
- {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rabbitmq}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rabbitmq}
subjects: [{kind: ServiceAccount, name: rabbitmq}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: rabbitmq}
data:
  enabled_plugins: "[rabbitmq_peer_discovery_k8s]."
  rabbitmq.conf: |
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.k8s.address_type = hostname
    cluster_formation.k8s.hostname_suffix = .rabbitmq.rabbitmq.svc.cluster.local
---
apiVersion: v1
kind: Service
metadata: {name: rabbitmq}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: rabbitmq}, ports: [{port: 5672}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: rabbitmq}
spec:
  serviceName: rabbitmq
  replicas: 2
  selector: {matchLabels: {app: rabbitmq}}
  template:
    metadata: {labels: {app: rabbitmq}}
    spec:
      serviceAccountName: rabbitmq
      securityContext: {runAsUser: 999, fsGroup: 999}
      containers:
      - name: rabbitmq
        image: rabbitmq:3.10.8
        command: [rabbitmq-server]
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: RABBITMQ_NODENAME, value: rabbit@$(POD).rabbitmq.rabbitmq.svc.cluster.local}
        - {name: RABBITMQ_USE_LONGNAME, value: "true"}
        - {name: RABBITMQ_ERLANG_COOKIE, valueFrom: {secretKeyRef: {name: rabbitmq, key: password}}}
        - {name: RABBITMQ_MNESIA_BASE, value: /data}
        - {name: RABBITMQ_LOGS, value: "-"}
        - {name: RABBITMQ_LOG_BASE, value: /tmp}
        readinessProbe: {tcpSocket: {port: 5672}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /etc/rabbitmq}]
      volumes: [{name: config, configMap: {name: rabbitmq}}]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: rabbitmq}}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
