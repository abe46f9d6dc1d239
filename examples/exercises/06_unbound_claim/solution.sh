#!/bin/sh
set -eu
kubectl --namespace unbound-claim delete persistentvolumeclaim/data
kubectl apply --filename=- <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: unbound-claim}
spec:
  storageClassName: local-path
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Mi}}
END
