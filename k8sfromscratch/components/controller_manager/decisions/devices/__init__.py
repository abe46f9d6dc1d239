"""Controllers of ResourceClaims and of the taints of devices. `core.dra` describes all steps."""
