apiVersion: v1
kind: ConfigMap
metadata: {name: haproxy}
data:
  haproxy.cfg: |
    resolvers cluster
      parse-resolv-conf
      accepted_payload_size 8192
    listen web
      mode http
      bind :80
      timeout connect 2s
      timeout client 10s
      timeout server 10s
      balance roundrobin
      server-template web 8 _http._tcp.web.haproxy.svc.cluster.local resolvers cluster init-addr none
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {clusterIP: None, selector: {app: web}, ports: [{name: http, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: haproxy}
spec: {type: LoadBalancer, externalTrafficPolicy: Local, selector: {app: haproxy}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: haproxy}
spec:
  selector: {matchLabels: {app: haproxy}}
  template:
    metadata: {labels: {app: haproxy}}
    spec:
      securityContext: {runAsUser: 65534, sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "80"}]}
      containers:
      - name: haproxy
        image: haproxy:2.6
        command: [haproxy, -W, -db, -f, /etc/haproxy/haproxy.cfg]
        resources: {limits: {memory: 256Mi}}
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 2}
        volumeMounts: [{name: config, mountPath: /etc/haproxy/haproxy.cfg, subPath: haproxy.cfg}]
      volumes: [{name: config, configMap: {name: haproxy}}]
