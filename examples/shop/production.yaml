# Your own machines. Replace the addresses, the webhook and the bucket. They make backups each hour by default.
extends: base.yaml
name: production
provider: ssh
ssh: {user: admin}
masters:
  - {name: master-1, address: 192.0.2.11}
  - {name: master-2, address: 192.0.2.12}
  - {name: master-3, address: 192.0.2.13}
workers:
  - {name: worker-1, address: 192.0.2.21}
  - {name: worker-2, address: 192.0.2.22}
api_virtual_address: 192.0.2.10
load_balancer_addresses: 192.0.2.200-192.0.2.210
alerts: {webhook: https://alerts.example.org/hook}  # for a URL with a token, name an encrypted file in passwords/
backups:
  destination: s3://shop-backups/production
  s3: {credentials_file: bucket.env}
manifests:
  - {path: passwords/production.yaml, namespace: shop}
  - {path: shop.yaml, namespace: shop}
