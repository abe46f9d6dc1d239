# The test adds the pod's certificate to both configurations.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: application-opa}
webhooks:
- name: mutate.example.com
  clientConfig: {service: {namespace: opa, name: opa, path: /v0/data/colors/mutate}}
  rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [configmaps]}]
  objectSelector: {matchLabels: {app: colors}}
  sideEffects: None
  admissionReviewVersions: [v1]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: application-opa}
webhooks:
- name: validate.example.com
  clientConfig: {service: {namespace: opa, name: opa, path: /v0/data/colors/validate}}
  rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [configmaps]}]
  objectSelector: {matchLabels: {app: colors}}
  sideEffects: None
  admissionReviewVersions: [v1]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: policy}
data:
  colors.rego: |
    package colors

    review(response) := {
      "apiVersion": "admission.k8s.io/v1",
      "kind": "AdmissionReview",
      "response": object.union(response, {"uid": input.request.uid}),
    }

    patch := [{"op": "add", "path": "/metadata/labels/checked-by", "value": "opa"}]

    mutate := review({"allowed": true, "patchType": "JSONPatch", "patch": base64.encode(json.marshal(patch))})

    validate := review({"allowed": false, "status": {"message": "red is not allowed"}}) if {
      input.request.object.data.color == "red"
    } else := review({"allowed": true})
---
apiVersion: v1
kind: Service
metadata: {name: opa}
spec:
  selector: {app: opa}
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: opa}
spec:
  selector: {matchLabels: {app: opa}}
  template:
    metadata: {labels: {app: opa}}
    spec:
      containers:
      - name: opa
        image: opa:1.17.0
        command:
        - sh
        - -ec
        - >-
          openssl req -x509 -newkey ed25519 -noenc -subj /CN=opa -addext subjectAltName=DNS:opa.opa.svc
          -keyout /tmp/tls.key -out /tmp/tls.crt -config /etc/ssl/openssl.cnf;
          exec opa run --server --addr=:8443 --skip-version-check
          --tls-cert-file=/tmp/tls.crt --tls-private-key-file=/tmp/tls.key /policy/colors.rego
        readinessProbe: {httpGet: {scheme: HTTPS, path: /health, port: 8443}, periodSeconds: 2}
        volumeMounts: [{name: policy, mountPath: /policy}]
      volumes: [{name: policy, configMap: {name: policy}}]
