# Let's Encrypt's ACME server for tests. Its certificates last six minutes, so each is renewed after one.
apiVersion: v1
kind: ConfigMap
metadata: {name: acme}
data:
  pebble.json: |
    {"pebble": {"listenAddress": ":14000", "certificate": "/tls/tls.crt", "privateKey": "/tls/tls.key",
                "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": 360}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: acme}
spec:
  selector: {matchLabels: {app: acme}}
  template:
    metadata: {labels: {app: acme}}
    spec:
      containers:
        - name: pebble
          image: ghcr.io/letsencrypt/pebble:2.6.0
          args: [-config, /config/pebble.json]
          env: [{name: PEBBLE_VA_NOSLEEP, value: "1"}, {name: PEBBLE_AUTHZREUSE, value: "0"}]
          volumeMounts: [{name: config, mountPath: /config}, {name: tls, mountPath: /tls}]
      volumes: [{name: config, configMap: {name: acme}}, {name: tls, secret: {secretName: acme}}]
---
apiVersion: v1
kind: Service
metadata: {name: acme}
spec: {selector: {app: acme}, ports: [{port: 14000}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {type: ExternalName, externalName: ingress-nginx-controller.kube-system.svc.cluster.local}
