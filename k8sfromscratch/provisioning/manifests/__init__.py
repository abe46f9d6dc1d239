"""Applies the user's own manifests, kustomizations and Helm charts: `synchronize` is the procedure, `steps` does the work."""
