# An ordinary Job, not a hook: it must stay, because each later pod of the web server needs it too.
apiVersion: batch/v1
kind: Job
metadata:
  name: migration-{{ .Values.schema }}
  annotations:
    k8sfromscratch.io/needs: service/database
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations: {{ toJson .Values.migrationAnnotations }}
    spec:
      restartPolicy: Never
      containers:
        - name: migration
          image: {{ .Values.image }}
          imagePullPolicy: IfNotPresent
          command: [wget, -q, -O, "-", "http://database:5432/cgi-bin/migrate"]
