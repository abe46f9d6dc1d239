# A pod from which `pepr deploy` installs this module in the namespace pepr-system.
apiVersion: v1
kind: ServiceAccount
metadata: {name: pepr}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: application-pepr}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: pepr, namespace: pepr}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: module}
data:
  package.json: |
    {"name": "colors", "version": "1.0.0", "pepr": {"uuid": "colors", "onError": "reject", "alwaysIgnore": {}}}
  tsconfig.json: |
    {"compilerOptions": {"noEmit": true, "noCheck": true, "noResolve": true}, "files": ["pepr.ts"]}
  pepr.ts: |
    import { Capability, PeprModule, a } from "pepr";
    import settings from "./package.json";

    const colors = new Capability({ name: "colors", description: "Checks the colors of ConfigMaps." });
    const selected = () => colors.When(a.ConfigMap).IsCreated().InNamespace("pepr");
    selected().Mutate(request => {
      request.SetLabel("checked-by", "pepr");
    });
    selected().Validate(request => request.Raw.data.color == "red" ? request.Deny("red is not allowed") : request.Approve());
    new PeprModule(settings, [colors]);
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pepr}
spec:
  selector: {matchLabels: {app: pepr}}
  template:
    metadata: {labels: {app: pepr}}
    spec:
      serviceAccountName: pepr
      containers:
      - name: pepr
        image: pepr:1.1.4
        command: [tini, --, sleep, inf]
        volumeMounts: [{name: module, mountPath: /module}]
      volumes: [{name: module, configMap: {name: module}}]
