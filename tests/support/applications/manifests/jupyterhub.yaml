apiVersion: v1
kind: ServiceAccount
metadata: {name: hub}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: hub}
rules:
- {apiGroups: [""], resources: [pods, persistentvolumeclaims, events], verbs: [get, list, watch, create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: hub}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: hub}
subjects: [{kind: ServiceAccount, name: hub}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: hub}
data:
  config.py: |
    import os

    c.JupyterHub.authenticator_class = "null"
    c.JupyterHub.spawner_class = "kubespawner.KubeSpawner"
    c.JupyterHub.hub_ip = "0.0.0.0"
    c.JupyterHub.tornado_settings = {"slow_spawn_timeout": 0}
    c.JupyterHub.hub_connect_ip = os.environ["POD_IP"]
    c.JupyterHub.services = [{"name": "test", "admin": True, "api_token": "token-of-the-test"}]
    c.KubeSpawner.image = "jupyterhub:5.5.0"
    c.KubeSpawner.cmd = ["jupyterhub-singleuser"]
    c.KubeSpawner.uid = c.KubeSpawner.fs_gid = 1000
    c.KubeSpawner.http_timeout = 120
    c.KubeSpawner.storage_pvc_ensure = True
    c.KubeSpawner.storage_capacity = "1Gi"
    c.KubeSpawner.volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "{pvc_name}"}}]
    c.KubeSpawner.volume_mounts = [{"name": "data", "mountPath": "/srv/jupyterhub"}]
---
apiVersion: v1
kind: Service
metadata: {name: proxy-public}
spec: {type: LoadBalancer, selector: {app: hub}, ports: [{port: 80, targetPort: 8000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: hub}
spec:
  selector: {matchLabels: {app: hub}}
  template:
    metadata: {labels: {app: hub}}
    spec:
      serviceAccountName: hub
      containers:
      - name: hub
        image: jupyterhub:5.5.0
        command: [jupyterhub, --config=/config/config.py]
        env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
        readinessProbe: {httpGet: {path: /hub/health, port: 8000}, periodSeconds: 2}
        volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: hub}}]
