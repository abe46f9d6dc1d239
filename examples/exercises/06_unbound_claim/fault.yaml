apiVersion: v1
kind: Namespace
metadata: {name: unbound-claim}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: unbound-claim}
spec:
  storageClassName: fast
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: unbound-claim}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: web
        image: busybox
        imagePullPolicy: IfNotPresent
        command: [sh, -c, "echo hello >index.html && exec httpd -f -p 8080"]
        volumeMounts: [{name: data, mountPath: /data}]
