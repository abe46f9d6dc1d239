"""Creates and renews the certificates and keys of a cluster. Deployments use it on the control host."""
