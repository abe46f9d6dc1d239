apiVersion: v1
kind: Namespace
metadata: {name: crash-loop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: crash-loop}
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
        command: [sh, -c, 'exec httpd -f -p "${PORT:?set it to 8080}"']
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
