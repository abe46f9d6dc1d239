apiVersion: kubernetes.dask.org/v1
kind: DaskCluster
metadata: {name: sums}
spec:
  scheduler:
    spec:
      containers:
      - name: scheduler
        image: dask:2026.3.0
        command: [dask, scheduler]
        readinessProbe: {tcpSocket: {port: 8786}, periodSeconds: 2}
    service:
      type: ClusterIP
      selector: {dask.org/cluster-name: sums, dask.org/component: scheduler}
      ports: [{name: tcp-comm, port: 8786}, {name: http-dashboard, port: 8787}]
  worker:
    replicas: 1
    spec:
      containers:
      - {name: worker, image: "dask:2026.3.0", command: [dask, worker, --no-nanny, --name=$(DASK_WORKER_NAME)]}
