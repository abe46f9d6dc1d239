apiVersion: v1
kind: Service
metadata: {name: git}
spec: {selector: {app: git}, ports: [{port: 9418}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: git}
spec:
  selector: {matchLabels: {app: git}}
  template:
    metadata: {labels: {app: git}}
    spec:
      containers:
      - name: git
        image: argocd:3.4.3
        args: [sh, -c, git init --initial-branch=main /tmp/shop && exec git daemon --export-all --base-path=/tmp]
        readinessProbe: {tcpSocket: {port: 9418}, periodSeconds: 2}
---
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata: {name: shop}
spec: {sourceRepos: ["*"], destinations: [{server: "*", namespace: argocd}]}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: shop}
spec:
  project: shop
  source: {repoURL: "git://git.argocd.svc/shop", path: ., targetRevision: main}
  destination: {server: "https://kubernetes.default.svc", namespace: argocd}
  syncPolicy: {automated: {prune: true, selfHeal: true}, syncOptions: [ServerSideApply=true]}
