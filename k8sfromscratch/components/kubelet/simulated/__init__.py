"""Runs pods without containers, for clusters in tests.

In `Cluster` and `simulate`, a Node that any client creates is simulated until it is deleted:

- It keeps its labels, capacity and addresses. Missing values are those of the other simulated nodes.
- If its name has more than 63 characters, the label `kubernetes.io/hostname` contains the name's start and a hash.
- Its pods get addresses of the cluster's network, even if its `podCIDR` is outside of it.
- It reports healthy conditions when it starts, and whenever it is not ready. With the label
  `k8sfromscratch.io/simulated: "false"`, it reports nothing, runs no pods, and is lost after about a minute.
- A Node that a real kubelet registers is not simulated. `kfs up` and `kfs envtest` simulate only their own nodes.
"""
