"""flanneld: connects the pods of all nodes with a VXLAN overlay, and enforces NetworkPolicies.

Users expect policies from the network plugin. Here they need 1 MB on each node, and 26 MB as a separate process.

In its CNI configuration, flanneld repairs only `bridge` and `portmap`. The reference plugins in /opt/cni/bin are
scripts that start our programs, and a user can replace them. Plugins that the folder already had are used instead of
ours. A new pod starts `portmap` and `bandwidth` only if it needs them. `bandwidth` applies the annotations
`kubernetes.io/ingress-bandwidth` and `kubernetes.io/egress-bandwidth` of a pod. The runtime allows a burst of up to 512
MB, so short transfers are not slowed down.
"""
