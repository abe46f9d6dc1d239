apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      containers:
      - name: postgres
        image: localhost/postgres:test
        imagePullPolicy: Never
        command: [busybox, sh, -c, "[ -e $PGDATA ] || initdb --no-sync --data-checksums; exec postgres -k /tmp"]
        readinessProbe:
          exec: {command: [pg_isready]}
          periodSeconds: 3
          timeoutSeconds: 10
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
