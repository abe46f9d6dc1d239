apiVersion: v1
kind: Namespace
metadata: {name: missing-key}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web, namespace: missing-key}
data: {colour: blue}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: missing-key}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: busybox
        imagePullPolicy: IfNotPresent
        command: [sh, -c, "echo hello >index.html && exec httpd -f -p 8080"]
        env: [{name: COLOR, valueFrom: {configMapKeyRef: {name: web, key: color}}}]
