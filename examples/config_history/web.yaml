# A web server with a configuration history. It cannot start if PORT is not a number.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {GREETING: hello, PORT: "8080"}
---
apiVersion: v1
kind: Secret
metadata: {name: web}
data: {PASSWORD: Zmlyc3Q=}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    k8sfromscratch.io/config-history: "true"
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 6
      containers:
        - name: web
          image: docker.io/library/busybox:latest
          imagePullPolicy: IfNotPresent
          command: [sh, -ec, 'echo "$GREETING" > /tmp/index.html; exec httpd -f -p "$PORT" -h /tmp']
          envFrom: [{configMapRef: {name: web}}, {secretRef: {name: web}}]
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
          # The pod still answers until no node sends it requests.
          lifecycle: {preStop: {sleep: {seconds: 4}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
