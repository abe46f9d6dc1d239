# A lab on the computer that runs the tests. Without `provider`, root gets nspawn machines, and other users get Docker's.
extends: base.yaml
name: staging
workers: 2
manifests:
  - {path: passwords/staging.yaml, namespace: shop}
  - {path: shop.yaml, namespace: shop, timeout_s: 900}  # emulated machines are slow
