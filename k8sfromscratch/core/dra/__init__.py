"""Dynamic resource allocation (DRA, KEP-4381): gives devices such as GPUs to the pods that claim them.

    ResourceClaimTemplate ──controller manager──► ResourceClaim of one pod
                                                       │
    ResourceSlice: a driver's devices ──┐              ▼
    DeviceClass: which devices fit ─────┴─scheduler──► status.allocation, status.reservedFor
                                                       │
                                                       ▼
                                             kubelet: the driver prepares the devices, the containers get them

`claims` finds the claims of a pod. `components.controller_manager.decisions.devices.resource_claims` creates and
releases them.
"""
