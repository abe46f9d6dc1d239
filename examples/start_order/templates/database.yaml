# A web server stands for the database. It needs five seconds to start, and GET /cgi-bin/migrate creates its table.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  serviceName: database
  selector:
    matchLabels: {app: database}
  template:
    metadata:
      labels: {app: database}
      annotations: {{ toJson .Values.databaseAnnotations }}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: database
          image: {{ .Values.image }}
          imagePullPolicy: IfNotPresent
          command: [sh, -ec]
          args:
            - |
              sleep 5
              mkdir -p /tmp/data/cgi-bin
              printf '#!/bin/sh\necho books > /tmp/data/products\necho\n' > /tmp/data/cgi-bin/migrate
              chmod +x /tmp/data/cgi-bin/migrate
              exec httpd -f -p 5432 -h /tmp/data
          readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: database}
spec:
  selector: {app: database}
  ports: [{port: 5432}]
