apiVersion: v1
kind: Namespace
metadata: {name: pending-pod}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: pending-pod}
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
        resources: {requests: {cpu: 100}}
