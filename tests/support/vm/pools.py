"""Helpers that several tests share. Subject: vm, pools."""

TIMEOUT_S = 3600


APPLICATION = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      nodeSelector: {disk: large}
      terminationGracePeriodSeconds: 1
      containers:
      - {name: web, image: busybox, imagePullPolicy: Never, command: [httpd, -f, -h, /data], volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: master-1
  terminationGracePeriodSeconds: 1
  containers: [{name: client, image: busybox, imagePullPolicy: Never, command: [sleep, '100000']}]
"""
