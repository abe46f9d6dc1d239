# A plain PostgreSQL on a shared volume. Each pod also logs its UID there ten times a second.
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
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
        command:
        - busybox
        - sh
        - -c
        - |
          (while echo $POD >>/data/writers; do sleep 0.1; done &)
          [ -e $PGDATA ] || { initdb --data-checksums && echo 'host all all all trust' >>$PGDATA/pg_hba.conf; }
          exec postgres -k /tmp -h '*'
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: shared
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 2Gi}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
# Keeps the database busy, and logs the time at which each of its own committed rows was written.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: master-1
  containers:
  - name: client
    image: localhost/postgres:test
    imagePullPolicy: Never
    env: [{name: PGCONNECT_TIMEOUT, value: "2"}]
    command:
    - busybox
    - sh
    - -c
    - |
      export PGHOST=$DB_SERVICE_HOST
      until pgbench --initialize --quiet && psql -qc 'create table rows (time numeric)'; do sleep 1; done >/dev/null 2>&1
      while :; do timeout 12 pgbench --client=2 --rate=50 --time=10 || sleep 1; done >/dev/null 2>&1 &
      while sleep 0.2; do
        timeout 2 psql -qtAc 'insert into rows values (extract(epoch from now())) returning time' 2>/dev/null
      done
