"""The CEL expressions of admission policies, which the apiserver runs and a controller checks."""
