apiVersion: v1
kind: Namespace
metadata: {name: resource-quota}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: memory, namespace: resource-quota}
spec: {hard: {requests.memory: 128Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: resource-quota}
spec:
  replicas: 2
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
