"""Persistent volumes: how a claim gets its volume, and which component does each step.

    claim  Pending ─► Bound ─► (deleted)            volume  Available ─► Bound ─► Released ─► (deleted, or kept)

    1  binder       chooses an existing volume, or writes the provisioner's name on the claim  controller manager
    2  scheduler    with WaitForFirstConsumer: chooses the node, and writes it on the claim    scheduler
    3  provisioner  creates storage and a volume that is reserved for the claim                volumes.provisioning
    4  binder       binds both: volume.spec.claimRef ◄─► claim.spec.volumeName                 volumes.binding
    5  attacher     attaches network storage to the node. Local volumes need no attachment.
    6  kubelet      mounts the volume for the pod's containers
    7  provisioner  deletes the storage after the claim, if the reclaim policy is Delete

The components exchange no messages. Each step reads what the previous one wrote in the claim and the volume, so every
component can be replaced: users can bring their own provisioners.
"""
