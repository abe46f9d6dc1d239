"""Allocates devices to ResourceClaims. `core.dra` describes the steps of all components."""
