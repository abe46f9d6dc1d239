"""Creates a local or a shared volume for each PersistentVolumeClaim that requests one, and deletes it after the claim.

The provisioner's pods start with the first volume. With the runtime Docker, or upstream's kubelet or controller
manager, they always run. The ValidatingAdmissionPolicies `local-path-provisioner-*` limit each node's provisioner to
the volumes of this node. An attacker on a node can still keep new claims pending. If a user removes the annotation
`selected-node` of a pending claim, any node can take it, unless the same update removes both annotations
`storage-provisioner`.
"""
