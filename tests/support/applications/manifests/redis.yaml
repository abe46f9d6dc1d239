apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: redis}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 4711, fsGroup: 4712, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: redis
        image: redis:7.0
        workingDir: /data
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        resources: {requests: {memory: 32Mi}, limits: {memory: 64Mi}}
        securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        readinessProbe: {exec: {command: [redis-cli, -e, ping]}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data, subPathExpr: pods/$(POD)}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: redis}}]
