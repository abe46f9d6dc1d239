apiVersion: apps/v1
kind: DaemonSet
metadata: {name: node-exporter}
spec:
  selector: {matchLabels: {app: node-exporter}}
  template:
    metadata: {labels: {app: node-exporter}}
    spec:
      hostNetwork: true
      hostPID: true
      securityContext: {runAsUser: 65534}
      containers:
      - name: node-exporter
        image: node-exporter:1.5.0
        args: [--path.rootfs=/host]
        ports: [{name: metrics, containerPort: 9100}]
        readinessProbe: {httpGet: {port: metrics}, periodSeconds: 2}
        volumeMounts: [{name: root, mountPath: /host, readOnly: true, mountPropagation: HostToContainer}]
      volumes: [{name: root, hostPath: {path: /}}]
