# Example for your own machines: copy and change this file, and set KFS_MACHINES to the copy.
# docs/howto/clusters/machines.md describes all fields.
name: example
masters:
  - {name: master-1, address: 192.0.2.11}
workers:
  - {name: worker-1, address: 192.0.2.21}
  - {name: worker-2, address: 192.0.2.22}
ssh:
  user: admin          # a user other than root needs sudo
  key: ~/.ssh/id_ed25519
