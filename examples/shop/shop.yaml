# A web server on two nodes. Its page /admin/ needs the password of the Secret `shop`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 2
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor  # a lost node does not count
        labelSelector:
          matchLabels: {app: web}
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
      - name: web
        image: busybox  # a lab has it, and your own machines pull it
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -ec
        - |
          mkdir -p /var/www/admin
          echo "Welcome to the shop" >/var/www/index.html
          echo "No open orders" >/var/www/admin/index.html
          echo "/admin:admin:$PASSWORD" >/tmp/httpd.conf
          exec httpd -f -vv -p 8080 -h /var/www -c /tmp/httpd.conf
        env:
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: shop, key: password}
        readinessProbe:
          httpGet: {path: /, port: 8080}
          timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
spec:
  rules:
  - host: shop.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: web, port: {number: 80}}
