"""The life of a pod on its node: `plan` selects the next `actions`, and `status` builds the pod's status."""
