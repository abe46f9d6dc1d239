apiVersion: v1
kind: ServiceAccount
metadata: {name: kopf}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: application-kopf}
rules:
- {apiGroups: ["", apiextensions.k8s.io], resources: [namespaces, customresourcedefinitions], verbs: [list, watch]}
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: application-kopf}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: application-kopf}
subjects: [{kind: ServiceAccount, name: kopf, namespace: kopf}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: operator}
data:
  colors.py: |
    import os

    import kopf
    import oscrypto

    # kopf creates its certificate with oscrypto, which cannot parse the version of Debian's OpenSSL.
    oscrypto.use_openssl("/usr/local/lib/libcrypto.so.3", "/usr/local/lib/libssl.so.3")

    @kopf.on.startup()
    def configure(settings, **_):
        settings.admission.server = kopf.WebhookServer(addr=os.environ["POD_IP"], port=9443)
        settings.admission.managed = "colors.example.com"

    @kopf.on.mutate("configmaps", operation="CREATE", labels={"app": "colors"})
    def mark(patch, **_):
        patch.metadata.labels["checked-by"] = "kopf"

    @kopf.on.validate("configmaps", operation="CREATE", labels={"app": "colors"})
    def check(body, **_):
        if body["data"]["color"] == "red":
            raise kopf.AdmissionError("red is not allowed")
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      serviceAccountName: kopf
      containers:
      - name: operator
        image: kopf:1.45.2
        command: [kopf, run, /operator/colors.py, --all-namespaces, --standalone]
        env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
        readinessProbe: {tcpSocket: {port: 9443}, periodSeconds: 2}
        volumeMounts: [{name: operator, mountPath: /operator}]
      volumes: [{name: operator, configMap: {name: operator}}]
