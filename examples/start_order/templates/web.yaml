# The web server ends with an error if the database or its table is missing.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    k8sfromscratch.io/needs: service/database, job/migration-{{ .Values.schema }}
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: {{ .Values.image }}
          imagePullPolicy: IfNotPresent
          command: [sh, -ec]
          args: ["wget -q -O /tmp/index.html http://database:5432/products; exec httpd -f -p 8080 -h /tmp"]
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1}
